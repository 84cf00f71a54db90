collection('shipments')/shipment[@id = 's' || $number]

doc('shipments/shipments/' || $number mod 20 + 1 || '.xml')/shipment/parcel[1]/goods/string()

collection('shipments')/shipment[vessel = ($number to $number + 5) ! concat('v', .)]/route
