//! Countries, states and provinces by their English names.

use std::collections::HashMap;
use std::sync::LazyLock;

use super::Jurisdiction;

/// The states and territories of the US, and the provinces and territories of Canada.
const STATES: &str = "US-AL Alabama,US-AK Alaska,US-AZ Arizona,US-AR Arkansas,US-CA California,US-CO Colorado,US-CT Connecticut,\
    US-DE Delaware,US-DC District of Columbia,US-DC Washington DC,US-FL Florida,US-GA Georgia,US-HI Hawaii,US-ID Idaho,\
    US-IL Illinois,US-IN Indiana,US-IA Iowa,US-KS Kansas,US-KY Kentucky,US-LA Louisiana,US-ME Maine,US-MD Maryland,\
    US-MA Massachusetts,US-MI Michigan,US-MN Minnesota,US-MS Mississippi,US-MO Missouri,US-MT Montana,US-NE Nebraska,\
    US-NV Nevada,US-NH New Hampshire,US-NJ New Jersey,US-NM New Mexico,US-NY New York,US-NC North Carolina,\
    US-ND North Dakota,US-OH Ohio,US-OK Oklahoma,US-OR Oregon,US-PA Pennsylvania,US-RI Rhode Island,US-SC South Carolina,\
    US-SD South Dakota,US-TN Tennessee,US-TX Texas,US-UT Utah,US-VT Vermont,US-VA Virginia,US-WA Washington,\
    US-WV West Virginia,US-WI Wisconsin,US-WY Wyoming,US-PR Puerto Rico,US-GU Guam,CA-AB Alberta,CA-BC British Columbia,\
    CA-MB Manitoba,CA-NB New Brunswick,CA-NL Newfoundland and Labrador,CA-NS Nova Scotia,CA-NT Northwest Territories,\
    CA-NU Nunavut,CA-ON Ontario,CA-PE Prince Edward Island,CA-QC Quebec,CA-SK Saskatchewan,CA-YT Yukon";

/// Countries that are known to have a Do-Not-Call list or an opt-in rule. Others are given by code.
const COUNTRIES: &str = "US United States,US United States of America,US US,CA Canada,GB United Kingdom,GB Great Britain,GB UK,\
    AU Australia,SG Singapore,IT Italy,ES Spain,FR France,DE Germany,IN India,IE Ireland,NZ New Zealand,MX Mexico";

type NameIndex = HashMap<String, Jurisdiction>;

impl Jurisdiction {
    /// A state or province by its name, such as `Florida`.
    pub fn state_named(name: &str) -> Option<Jurisdiction> {
        static INDEX: LazyLock<NameIndex> = LazyLock::new(|| index(STATES));
        INDEX.get(&normalize(name)).copied()
    }

    /// The name of a state or province.
    pub fn state_name(self) -> Option<&'static str> {
        let code = self.to_string();
        STATES.split(',').find_map(|row| row.strip_prefix(&code)?.strip_prefix(' ').filter(|_| code.contains('-')))
    }

    /// A country by its name, such as `United Kingdom`.
    pub fn country_named(name: &str) -> Option<Jurisdiction> {
        static INDEX: LazyLock<NameIndex> = LazyLock::new(|| index(COUNTRIES));
        INDEX.get(&normalize(name)).copied()
    }
}

fn index(table: &str) -> NameIndex {
    let rows = table.split(',').filter_map(|row| row.split_once(' '));
    rows.filter_map(|(code, name)| Some((normalize(name), code.parse().ok()?))).collect()
}

fn normalize(name: &str) -> String {
    name.chars().filter(|letter| letter.is_alphanumeric()).flat_map(char::to_lowercase).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_name_resolves_to_its_code() {
        for (table, is_country) in [(STATES, false), (COUNTRIES, true)] {
            for (code, name) in table.split(',').map(|row| row.split_once(' ').expect("a code and a name")) {
                let find = if is_country { Jurisdiction::country_named } else { Jurisdiction::state_named };
                let jurisdiction = find(&name.to_uppercase()).expect(name);
                assert_eq!((jurisdiction.to_string().as_str(), jurisdiction.is_country()), (code, is_country));
            }
        }
    }
}
