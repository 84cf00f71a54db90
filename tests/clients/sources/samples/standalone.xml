<?xml version="1.0" encoding="ISO-8859-1" standalone="yes"?>
<!DOCTYPE list>
<list><entry>caf&#233;</entry></list>
