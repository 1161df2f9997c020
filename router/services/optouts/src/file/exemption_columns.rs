//! What the columns of an exemption file mean. A column counts by its name alone. One that is not known needs a decision,
//! because it could restrict who may be called.

use anyhow::{Result, bail, ensure};
use dnc_core::exemption::Ground;
use dnc_diagnostic::reason;
use dnc_files::plain_name;
use dnc_proto::v1::GrantExemptionRequest;

use super::exemptions::ReadOptions;

/// Names of the phone column. The first two are preferred.
const PHONE: [&str; 9] = [
    "phone",
    "phonenumber",
    "telephone",
    "telephonenumber",
    "mobile",
    "mobilephone",
    "mobilenumber",
    "cell",
    "cellphone",
];
/// Columns that cannot restrict who may be called. An export's own ID and time are replaced on import.
const UNRELATED: &str = "exemptionid grantedat rejectedbecause id name firstname lastname fullname middlename salutation title \
    email emailaddress company companyname address address1 address2 street streetaddress city zip zipcode postalcode \
    number orderid ordernumber invoicenumber accountid accountnumber accountname amount total ordertotal totalspent product";

/// Names of the brand column.
const BRAND: [&str; 4] = ["brand", "brandname", "seller", "sellername"];
/// Names that can mean the seller or the consumer's employer.
const COMPANY: [&str; 2] = ["company", "companyname"];

/// What a column contains.
#[derive(Clone, Copy)]
pub enum Column {
    Phone,
    /// The date of this basis.
    Day(Ground),
    /// The date of the basis in another column or in `--ground`.
    Since,
    Basis,
    /// Another field of the exemption, with its meaning for the user.
    Field(&'static str, fn(&mut GrantExemptionRequest) -> &mut String),
    Ignored,
    /// Ignored, but it may name the seller.
    Company,
    /// No header, as spreadsheets write next to a table.
    Nameless,
}

/// The meaning of each column of a header.
pub fn of(names: &[String], asked: &ReadOptions) -> Result<Vec<Column>> {
    let mut plain_names: Vec<String> = names.iter().map(|name| plain_name(name)).collect();
    // Before any name is shown: without a header, they are the names and numbers of people.
    let has_number = names.iter().any(|name| name.bytes().filter(u8::is_ascii_digit).count() >= 7);
    const NO_HEADER: &str = "the first line must name the columns, such as phone_number,purchase_date";
    ensure!(!has_number, reason!("header_missing").message(NO_HEADER));
    for mapping in &asked.mappings {
        let is_field = PHONE.contains(&mapping.field.as_str())
            || Column::named(&mapping.field).is_some_and(|column| !matches!(column, Column::Ignored));
        ensure!(
            is_field,
            reason!("invalid_column_mapping").message(
                "the field of a column mapping must be one that an exemption file has, such as phone_number or \
             purchase_date"
            )
        );
        let Some(at) = names.iter().position(|name| plain_name(name) == plain_name(&mapping.column)) else {
            bail!(reason!("invalid_column_mapping").message(format!("the file has no column {:?}", mapping.column)));
        };
        plain_names[at].clone_from(&mapping.field);
    }
    ensure!(
        plain_names.iter().any(|name| PHONE.contains(&name.as_str())),
        reason!("column_missing", field = "phone_number")
            .message(format!("{NO_HEADER}; for other names, select the phone column"))
    );
    if let Some(unknown) = asked.ignored.iter().find(|name| !plain_names.contains(&plain_name(name))) {
        bail!(
            reason!("ignored_column_not_found")
                .message(format!("cannot ignore column {unknown:?}: the file has no such column"))
        );
    }
    let is_ignored = |name: &str| !name.is_empty() && asked.ignored.iter().any(|ignored| plain_name(ignored) == name);
    let has_usual_phone = plain_names.iter().any(|name| PHONE[..2].contains(&name.as_str()) && !is_ignored(name));
    let phones = if has_usual_phone { &PHONE[..2] } else { &PHONE[..] };
    // Outside an address, a state may be a status.
    let has_address =
        plain_names.iter().any(|name| ["city", "zip", "postalcode"].iter().any(|part| name.ends_with(part)));
    let brands = plain_names.iter().filter(|name| BRAND.contains(&name.as_str()) && !is_ignored(name));
    let brands = brands.count();
    let is_consent = |column: Column| match column {
        Column::Day(ground) => ground.is_consent(),
        Column::Since => asked.usual.ground.ends_with("consent"),
        Column::Basis => true,
        _ => false,
    };
    let may_have_consent =
        plain_names.iter().filter(|name| !is_ignored(name)).filter_map(|name| Column::named(name)).any(is_consent);
    let (mut columns, mut unknown) = (Vec::new(), Vec::new());
    for (name, key) in names.iter().zip(&plain_names) {
        match Column::named(key) {
            _ if is_ignored(key) => columns.push(Column::Ignored),
            _ if phones.contains(&key.as_str()) => columns.push(Column::Phone),
            _ if brands == 0 && COMPANY.contains(&key.as_str()) && may_have_consent => unknown.push(name),
            _ if brands == 0 && COMPANY.contains(&key.as_str()) => columns.push(Column::Company),
            Some(column) => columns.push(column),
            None if has_address && ["state", "billingstate", "shippingstate"].contains(&key.as_str()) => {
                columns.push(Column::Ignored)
            }
            None => unknown.push(name),
        }
    }
    // Any file with an unknown column may hold consent: that column may be its date.
    let (reason, advice) = match brands {
        0 => (
            reason!("unknown_columns_without_brand", columns = unknown),
            ". If a column names the seller, read it as the brand instead, or each exemption counts for every brand",
        ),
        _ => (reason!("unknown_columns", columns = unknown), ""),
    };
    ensure!(
        unknown.is_empty(),
        reason.message(format!(
            "unknown column {}: every row in the file gets an exemption. Delete any rows that must not be called, then \
             delete or ignore each of these columns{advice}",
            unknown.iter().map(|name| format!("{name:?}")).collect::<Vec<_>>().join(", ")
        ))
    );
    let count = |test: fn(&Column) -> bool| columns.iter().filter(|column| test(column)).count();
    ensure!(
        count(|column| matches!(column, Column::Phone)) == 1,
        reason!("duplicate_column").message("the file needs exactly one phone_number column")
    );
    let is_twice = |at: usize| !plain_names[at].is_empty() && plain_names[..at].contains(&plain_names[at]);
    if let Some(at) = (0..names.len()).find(|at| is_twice(*at)) {
        bail!(reason!("duplicate_column").message(format!("column {:?} appears twice", names[at])));
    }
    ensure!(
        brands <= 1,
        reason!("several_brand_columns")
            .message("the file has more than one brand or seller column; ignore the others")
    );
    let (has_since, bases) =
        (count(|column| matches!(column, Column::Since)) > 0, count(|column| matches!(column, Column::Basis)));
    ensure!(
        bases <= 1,
        reason!("duplicate_column").message("the file has both a basis and a ground column; delete one")
    );
    ensure!(
        has_since || count(|column| matches!(column, Column::Day(_))) > 0,
        reason!("date_column_missing").message(
            "the file needs a purchase_date, inquiry_date or consent_date column, or a since column and a basis"
        )
    );
    ensure!(
        has_since || (bases == 0 && asked.usual.ground.is_empty()),
        reason!("basis_without_date_column").message(
            "a basis or a basis column needs a since column; purchase_date, inquiry_date and consent_date imply \
         their own basis"
        )
    );
    Ok(columns)
}

// === impl Column ===

impl Column {
    fn named(name: &str) -> Option<Self> {
        let without = |prefixes: &[&str]| prefixes.iter().find_map(|prefix| name.strip_prefix(*prefix)).unwrap_or(name);
        let is_unrelated =
            UNRELATED.split(' ').any(|known| known == without(&["customer", "contact", "billing", "shipping"]));
        Some(match without(&["last", "latest", "mostrecent"]) {
            "purchasedate" | "orderdate" => Self::Day(Ground::Purchase),
            "inquirydate" => Self::Day(Ground::Inquiry),
            "consentdate" | "writtenconsentdate" => Self::Day(Ground::Consent),
            "expressconsentdate" => Self::Day(Ground::ExpressConsent),
            _ => match name {
                "" => Self::Nameless,
                "since" => Self::Since,
                "ground" | "basis" => Self::Basis,
                "expiresat" => Self::Field("expiration time", |one| &mut one.expires_at),
                "proof" => Self::Field("proof", |one| &mut one.proof),
                "proofsha256" => Self::Field("proof checksum", |one| &mut one.proof_sha256),
                "consumername" => Self::Field("consumer name", |one| &mut one.consumer_name),
                "consentpurpose" | "goods" => Self::Field("consent purpose", |one| &mut one.purpose),
                "consentrequest" => Self::Field("consent request", |one| &mut one.consent_request),
                _ if BRAND.contains(&name) => Self::Field("brand", |one| &mut one.brand),
                "notes" => Self::Field("notes", |one| &mut one.notes),
                "grantedby" => Self::Field("granted by", |one| &mut one.granted_by),
                "source" => Self::Field("source", |one| &mut one.source),
                _ if is_unrelated => Self::Ignored,
                _ => return None,
            },
        })
    }

    /// Its meaning, for the user.
    pub fn meaning(self) -> &'static str {
        match self {
            Self::Phone => "phone number",
            Self::Day(Ground::Purchase) => "purchase date",
            Self::Day(Ground::Inquiry) => "inquiry date",
            Self::Day(Ground::Consent) => "consent date",
            Self::Day(Ground::ExpressConsent) => "express consent date",
            Self::Since => "date",
            Self::Basis => "basis",
            Self::Field(meaning, _) => meaning,
            Self::Ignored | Self::Company | Self::Nameless => "ignored",
        }
    }
}
