//! Time zones of places, by the IANA database (F&O 3.1 §9.8.4.3 and §9.8.4.6).
//!
//! ```text
//!  "America/New_York"  a zone: values are converted to its local time, and named by its offset at that time
//!  "us"                a country: values are not converted. An offset has the name that it has somewhere in that country at
//!                      that time, or else the name that it has everywhere without daylight saving time
//! ```
//!
//! The database is compiled in, so that all nodes give the same answers.

use jiff::Timestamp;
use jiff::tz::{TimeZone, TimeZoneDatabase};
use phoenixmldb_xdm::atomic::Moment;
use phoenixmldb_xdm::error::{Result, fail, quoted};
use std::sync::LazyLock;

/// A value as it is shown at a place.
pub(crate) struct Shown {
    /// The value in the time zone of the place.
    pub(crate) moment: Moment,
    /// Name of the offset from UTC, such as `EST`, if it has one.
    pub(crate) zone_name: Option<String>,
}

static ZONES: LazyLock<TimeZoneDatabase> = LazyLock::new(TimeZoneDatabase::bundled);

/// Converts a value to the time of a place. A time of day without a date (`has_date` is false) uses standard time, by
/// the rules at `now`. Values without a time zone stay as they are.
///
/// Error: FOFD1340 for an unknown place. The specification would ignore it, and so show a plausible but wrong time.
pub(crate) fn at_place(place: &str, moment: &Moment, has_date: bool, now: &Moment) -> Result<Shown> {
    let stays = Shown { moment: *moment, zone_name: None };
    let when =
        if has_date { timestamp(moment).map(When::At) } else { timestamp(now).map(|now| When::Standard { now }) };
    let zoned = moment.zone.zip(when);
    if let Some(zones) = zones_of_country(place) {
        let Some((offset, when)) = zoned else { return Ok(stays) };
        let mut named = zones.filter_map(|zone| ZONES.get(zone).ok()).map(|zone| of_zone(&zone, when));
        let local = named.find(|(minutes, name)| *minutes == offset && name.is_some()).and_then(|(_, name)| name);
        let anywhere =
            || NAMED_ALL_YEAR.iter().find(|(minutes, _)| *minutes == offset).map(|(_, name)| (*name).to_owned());
        return Ok(Shown { zone_name: local.or_else(anywhere), ..stays });
    }
    let Some(zone) = ZONES.get(place).ok().filter(|zone| !zone.is_unknown()) else {
        let advice = "use an IANA time zone such as Europe/Berlin, or a two-letter country code";
        return Err(fail("FOFD1340", format!("unknown time zone {}; {advice}", quoted(place))));
    };
    let Some((_, when)) = zoned else { return Ok(stays) };
    let (minutes, zone_name) = of_zone(&zone, when);
    Ok(moment.adjusted(Some(minutes)).map_or(stays, |moment| Shown { moment, zone_name }))
}

/// The time for which a zone's offset is wanted.
#[derive(Clone, Copy)]
enum When {
    At(Timestamp),
    Standard { now: Timestamp },
}

/// The offset in minutes, and its name unless that is a number.
fn of_zone(zone: &TimeZone, when: When) -> (i16, Option<String>) {
    let (seconds, name) = match when {
        When::At(at) => {
            let info = zone.to_offset_info(at);
            (info.offset().seconds(), info.abbreviation().to_owned())
        }
        When::Standard { now } => {
            let info = zone.to_offset_info(now);
            let standard = zone.preceding(now).find(|change| !change.dst().is_dst());
            match standard.filter(|_| info.dst().is_dst()) {
                Some(change) => (change.offset().seconds(), change.abbreviation().to_owned()),
                None => (info.offset().seconds(), info.abbreviation().to_owned()),
            }
        }
    };
    let minutes = i16::try_from(seconds / 60).expect("offsets from UTC are below a day");
    (minutes, Some(name).filter(|name| name.bytes().all(|byte| byte.is_ascii_alphabetic())))
}

/// Converts a value for the database; `None` for years that it does not cover.
fn timestamp(moment: &Moment) -> Option<Timestamp> {
    Timestamp::from_nanosecond(moment.instant(0)).ok()
}

/// The zones of a country whose offsets have names. `None` when there is no such country.
fn zones_of_country(code: &str) -> Option<impl Iterator<Item = &'static str>> {
    let is_code = code.len() == 2 && code.bytes().all(|byte| byte.is_ascii_alphabetic());
    let named = |entry: &&str| entry.split(' ').next().is_some_and(|known| known.eq_ignore_ascii_case(code));
    let zones = COUNTRIES.split(", ").find(named).map(|entry| entry.split(' ').skip(1));
    is_code.then(|| zones.into_iter().flatten())
}

/// Offsets that have a single name wherever clocks show them all year, in minutes.
const NAMED_ALL_YEAR: [(i16, &str); 11] = [
    (-660, "SST"),
    (-600, "HST"),
    (-420, "MST"),
    (-360, "CST"),
    (-300, "EST"),
    (-240, "AST"),
    (0, "GMT"),
    (300, "PKT"),
    (330, "IST"),
    (420, "WIB"),
    (570, "ACST"),
];

/// Countries (ISO 3166) with their time zones, from `zone.tab` of the IANA database. Without zones whose offsets have
/// no names, and without zones that have the same names and rules as an earlier one.
const COUNTRIES: &str = "\
    AD Europe/Andorra, AG America/Antigua, AI America/Anguilla, AL Europe/Tirane, AO Africa/Luanda, AQ \
    Antarctica/McMurdo, AS Pacific/Pago_Pago, AT Europe/Vienna, AU Antarctica/Macquarie Australia/Broken_Hill \
    Australia/Brisbane Australia/Darwin Australia/Perth, AW America/Aruba, AX Europe/Mariehamn, BA Europe/Sarajevo, \
    BB America/Barbados, BE Europe/Brussels, BF Africa/Ouagadougou, BG Europe/Sofia, BI Africa/Bujumbura, BJ \
    Africa/Porto-Novo, BL America/St_Barthelemy, BM Atlantic/Bermuda, BQ America/Kralendijk, BS America/Nassau, BW \
    Africa/Gaborone, BZ America/Belize, CA America/St_Johns America/Halifax America/Blanc-Sablon America/Toronto \
    America/Atikokan America/Winnipeg America/Regina America/Edmonton America/Creston America/Vancouver, CD \
    Africa/Kinshasa Africa/Lubumbashi, CF Africa/Bangui, CG Africa/Brazzaville, CH Europe/Zurich, CI Africa/Abidjan, \
    CM Africa/Douala, CN Asia/Shanghai, CR America/Costa_Rica, CU America/Havana, CW America/Curacao, CY \
    Asia/Nicosia, CZ Europe/Prague, DE Europe/Berlin, DJ Africa/Djibouti, DK Europe/Copenhagen, DM America/Dominica, \
    DO America/Santo_Domingo, DZ Africa/Algiers, EE Europe/Tallinn, EG Africa/Cairo, ER Africa/Asmara, ES \
    Europe/Madrid Atlantic/Canary, ET Africa/Addis_Ababa, FI Europe/Helsinki, FO Atlantic/Faroe, FR Europe/Paris, GA \
    Africa/Libreville, GB Europe/London, GD America/Grenada, GG Europe/Guernsey, GH Africa/Accra, GI \
    Europe/Gibraltar, GL America/Danmarkshavn America/Thule, GM Africa/Banjul, GN Africa/Conakry, GP \
    America/Guadeloupe, GQ Africa/Malabo, GR Europe/Athens, GT America/Guatemala, GU Pacific/Guam, GW Africa/Bissau, \
    HK Asia/Hong_Kong, HN America/Tegucigalpa, HR Europe/Zagreb, HT America/Port-au-Prince, HU Europe/Budapest, ID \
    Asia/Jakarta Asia/Makassar Asia/Jayapura, IE Europe/Dublin, IL Asia/Jerusalem, IM Europe/Isle_of_Man, IN \
    Asia/Kolkata, IS Atlantic/Reykjavik, IT Europe/Rome, JE Europe/Jersey, JM America/Jamaica, JP Asia/Tokyo, KE \
    Africa/Nairobi, KM Indian/Comoro, KN America/St_Kitts, KP Asia/Pyongyang, KR Asia/Seoul, KY America/Cayman, LB \
    Asia/Beirut, LC America/St_Lucia, LI Europe/Vaduz, LR Africa/Monrovia, LS Africa/Maseru, LT Europe/Vilnius, LU \
    Europe/Luxembourg, LV Europe/Riga, LY Africa/Tripoli, MC Europe/Monaco, MD Europe/Chisinau, ME Europe/Podgorica, \
    MF America/Marigot, MG Indian/Antananarivo, MK Europe/Skopje, ML Africa/Bamako, MO Asia/Macau, MP \
    Pacific/Saipan, MQ America/Martinique, MR Africa/Nouakchott, MS America/Montserrat, MT Europe/Malta, MW \
    Africa/Blantyre, MX America/Mexico_City America/Cancun America/Matamoros America/Ciudad_Juarez America/Mazatlan \
    America/Tijuana, MZ Africa/Maputo, NA Africa/Windhoek, NE Africa/Niamey, NG Africa/Lagos, NI America/Managua, NL \
    Europe/Amsterdam, NO Europe/Oslo, NZ Pacific/Auckland, PA America/Panama, PH Asia/Manila, PK Asia/Karachi, PL \
    Europe/Warsaw, PR America/Puerto_Rico, PS Asia/Gaza, PT Europe/Lisbon, RO Europe/Bucharest, RS Europe/Belgrade, \
    RU Europe/Kaliningrad Europe/Moscow, UA Europe/Simferopol Europe/Kyiv, RW Africa/Kigali, SD Africa/Khartoum, SE \
    Europe/Stockholm, SH Atlantic/St_Helena, SI Europe/Ljubljana, SJ Arctic/Longyearbyen, SK Europe/Bratislava, SL \
    Africa/Freetown, SM Europe/San_Marino, SN Africa/Dakar, SO Africa/Mogadishu, SS Africa/Juba, ST Africa/Sao_Tome, \
    SV America/El_Salvador, SX America/Lower_Princes, SZ Africa/Mbabane, TC America/Grand_Turk, TD Africa/Ndjamena, \
    TG Africa/Lome, TN Africa/Tunis, TT America/Port_of_Spain, TW Asia/Taipei, TZ Africa/Dar_es_Salaam, UG \
    Africa/Kampala, UM Pacific/Midway, US America/New_York America/Chicago America/Denver America/Phoenix \
    America/Los_Angeles America/Anchorage America/Adak Pacific/Honolulu, VA Europe/Vatican, VC America/St_Vincent, \
    VG America/Tortola, VI America/St_Thomas, YT Indian/Mayotte, ZA Africa/Johannesburg, ZM Africa/Lusaka, ZW \
    Africa/Harare";

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_xdm::atomic::dates::MomentKind;

    fn shown(place: &str, text: &str) -> (i64, Option<String>) {
        let now = Moment { year: 2024, month: 7, zone: Some(0), ..Moment::DEFAULT };
        let kind = if text.contains('T') { MomentKind::DateTime } else { MomentKind::Time };
        let moment = Moment::parse(kind, text).unwrap();
        let shown = at_place(place, &moment, kind == MomentKind::DateTime, &now).unwrap();
        (shown.moment.nanos / 3_600_000_000_000, shown.zone_name)
    }

    #[test]
    fn zones_and_countries_have_names_for_their_offsets() {
        let check = |place: &str, text: &str, hour: i64, name: Option<&str>| {
            assert_eq!(shown(place, text), (hour, name.map(str::to_owned)), "{place} {text}");
        };
        check("America/New_York", "2015-02-15T12:00:00Z", 7, Some("EST"));
        check("America/New_York", "2015-08-15T12:00:00Z", 8, Some("EDT"));
        check("America/New_York", "12:00:00Z", 7, Some("EST"));
        check("Europe/Paris", "2015-08-15T12:00:00Z", 14, Some("CEST"));
        check("us", "2018-07-01T12:00:00-05:00", 12, Some("CDT"));
        check("US", "2018-01-01T12:00:00-05:00", 12, Some("EST"));
        check("us", "2018-01-01T12:00:00+05:30", 12, Some("IST"));
        check("us", "2018-01-01T12:00:00+13:00", 12, None);
        check("gb", "2018-07-01T12:00:00+01:00", 12, Some("BST"));
        check("europe/berlin", "2018-01-01T12:00:00Z", 13, Some("CET"));
        check("UTC", "2018-01-01T12:00:00+02:00", 10, Some("UTC"));
        check("America/New_York", "2018-01-01T12:00:00", 12, None);
        check("America/New_York", "20000-01-01T12:00:00Z", 12, None);
    }

    #[test]
    fn an_unknown_place_is_an_error_whatever_the_value() {
        for place in ["Europe/Berln", "Berlin", "CEST", "+02:00", "Etc/Unknown"] {
            for zone in [Some(0), None] {
                let moment = Moment { zone, ..Moment::DEFAULT };
                let error = at_place(place, &moment, true, &moment).err().unwrap();
                assert!(error.message.contains(place), "{error}");
            }
        }
    }

    #[test]
    fn every_zone_of_every_country_is_in_the_database() {
        for zone in COUNTRIES.split(", ").flat_map(|entry| entry.split(' ').skip(1)) {
            assert!(ZONES.get(zone).is_ok(), "{zone}");
        }
    }
}
