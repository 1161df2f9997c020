//! Classifies the columns of an exemption file by their header names alone. The user must explicitly map or ignore an
//! unknown column, because it could restrict who may be called.
//!
//! An exemption's *basis* (`ground` in the API) is a purchase, an inquiry or consent.

use anyhow::{Result, bail, ensure};
use dnc_core::exemption::Basis;
use dnc_diagnostic::reason;
use dnc_files::plain_name;
use dnc_proto::v1::GrantExemptionRequest;

use super::exemptions::ReadOptions;

/// Names of the phone column. The first two are preferred.
const PHONE_NAMES: [&str; 9] = [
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
const IGNORABLE_NAMES: &str = "exemptionid grantedat rejectedbecause id name firstname lastname fullname middlename salutation title \
    email emailaddress company companyname address address1 address2 street streetaddress city zip zipcode postalcode \
    number orderid ordernumber invoicenumber accountid accountnumber accountname amount total ordertotal totalspent product";

/// Names of the brand column.
const BRAND_NAMES: [&str; 4] = ["brand", "brandname", "seller", "sellername"];
/// Names that can mean the seller or the consumer's employer.
const COMPANY_NAMES: [&str; 2] = ["company", "companyname"];

/// The meaning of a column.
#[derive(Clone, Copy)]
pub enum Column {
    Phone,
    /// The date of a purchase, inquiry or consent.
    Date(Basis),
    /// A date whose basis comes from another column or from `--basis`.
    Since,
    Basis,
    /// Another field of the exemption: its label for the user, and its accessor.
    Field(&'static str, fn(&mut GrantExemptionRequest) -> &mut String),
    Ignored,
    /// Ignored, but it may name the seller.
    Company,
    /// A column without a header, which spreadsheets often write next to a table.
    Unnamed,
}

/// Returns the meaning of each column in a header. Fails on unknown, duplicate or missing columns.
pub fn classify(names: &[String], options: &ReadOptions) -> Result<Vec<Column>> {
    let mut normalized: Vec<String> = names.iter().map(|name| plain_name(name)).collect();
    // Check this before any error quotes a column name: without a header, the first row contains personal data.
    let has_number = names.iter().any(|name| name.bytes().filter(u8::is_ascii_digit).count() >= 7);
    const NO_HEADER: &str = "the first line must name the columns, such as phone_number,purchase_date";
    ensure!(!has_number, reason!("header_missing").message(NO_HEADER));
    for mapping in &options.mappings {
        let is_field = PHONE_NAMES.contains(&mapping.field.as_str())
            || Column::from_name(&mapping.field).is_some_and(|column| !matches!(column, Column::Ignored));
        ensure!(
            is_field,
            reason!("invalid_column_mapping").message(
                "the field of a column mapping must be one that an exemption file has, such as phone_number or \
             purchase_date"
            )
        );
        let Some(index) = names.iter().position(|name| plain_name(name) == plain_name(&mapping.column)) else {
            bail!(reason!("invalid_column_mapping").message(format!("the file has no column {:?}", mapping.column)));
        };
        normalized[index].clone_from(&mapping.field);
    }
    ensure!(
        normalized.iter().any(|name| PHONE_NAMES.contains(&name.as_str())),
        reason!("column_missing", field = "phone_number")
            .message(format!("{NO_HEADER}; for other names, select the phone column"))
    );
    if let Some(unknown) = options.ignored.iter().find(|name| !normalized.contains(&plain_name(name))) {
        bail!(
            reason!("ignored_column_not_found")
                .message(format!("cannot ignore column {unknown:?}: the file has no such column"))
        );
    }
    let is_ignored = |name: &str| !name.is_empty() && options.ignored.iter().any(|ignored| plain_name(ignored) == name);
    let has_preferred_phone =
        normalized.iter().any(|name| PHONE_NAMES[..2].contains(&name.as_str()) && !is_ignored(name));
    let phones = if has_preferred_phone { &PHONE_NAMES[..2] } else { &PHONE_NAMES[..] };
    // Without other address columns, a `state` column could be a status.
    let has_address =
        normalized.iter().any(|name| ["city", "zip", "postalcode"].iter().any(|part| name.ends_with(part)));
    let brands = normalized.iter().filter(|name| BRAND_NAMES.contains(&name.as_str()) && !is_ignored(name));
    let brand_count = brands.count();
    let is_consent = |column: Column| match column {
        Column::Date(basis) => basis.is_consent(),
        Column::Since => options.defaults.ground.ends_with("consent"),
        Column::Basis => true,
        _ => false,
    };
    let may_have_consent =
        normalized.iter().filter(|name| !is_ignored(name)).filter_map(|name| Column::from_name(name)).any(is_consent);
    let (mut columns, mut unknown) = (Vec::new(), Vec::new());
    for (name, key) in names.iter().zip(&normalized) {
        match Column::from_name(key) {
            _ if is_ignored(key) => columns.push(Column::Ignored),
            _ if phones.contains(&key.as_str()) => columns.push(Column::Phone),
            _ if brand_count == 0 && COMPANY_NAMES.contains(&key.as_str()) && may_have_consent => unknown.push(name),
            _ if brand_count == 0 && COMPANY_NAMES.contains(&key.as_str()) => columns.push(Column::Company),
            Some(column) => columns.push(column),
            None if has_address && ["state", "billingstate", "shippingstate"].contains(&key.as_str()) => {
                columns.push(Column::Ignored)
            }
            None => unknown.push(name),
        }
    }
    // Any file with an unknown column may hold consent: that column may be its date.
    let (reason, advice) = match brand_count {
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
    let is_duplicate = |index: usize| !normalized[index].is_empty() && normalized[..index].contains(&normalized[index]);
    if let Some(index) = (0..names.len()).find(|index| is_duplicate(*index)) {
        bail!(reason!("duplicate_column").message(format!("column {:?} appears twice", names[index])));
    }
    ensure!(
        brand_count <= 1,
        reason!("several_brand_columns")
            .message("the file has more than one brand or seller column; ignore the others")
    );
    let (has_since, basis_count) =
        (count(|column| matches!(column, Column::Since)) > 0, count(|column| matches!(column, Column::Basis)));
    ensure!(
        basis_count <= 1,
        reason!("duplicate_column").message("the file has both a basis and a ground column; delete one")
    );
    ensure!(
        has_since || count(|column| matches!(column, Column::Date(_))) > 0,
        reason!("date_column_missing").message(
            "the file needs a purchase_date, inquiry_date or consent_date column, or a since column and a basis"
        )
    );
    ensure!(
        has_since || (basis_count == 0 && options.defaults.ground.is_empty()),
        reason!("basis_without_date_column").message(
            "a basis or a basis column needs a since column; purchase_date, inquiry_date and consent_date imply \
         their own basis"
        )
    );
    Ok(columns)
}

// === impl Column ===

impl Column {
    fn from_name(name: &str) -> Option<Self> {
        let strip_prefixes =
            |prefixes: &[&str]| prefixes.iter().find_map(|prefix| name.strip_prefix(*prefix)).unwrap_or(name);
        let is_ignorable = IGNORABLE_NAMES
            .split(' ')
            .any(|known| known == strip_prefixes(&["customer", "contact", "billing", "shipping"]));
        Some(match strip_prefixes(&["last", "latest", "mostrecent"]) {
            "purchasedate" | "orderdate" => Self::Date(Basis::Purchase),
            "inquirydate" => Self::Date(Basis::Inquiry),
            "consentdate" | "writtenconsentdate" => Self::Date(Basis::WrittenConsent),
            "expressconsentdate" => Self::Date(Basis::ExpressConsent),
            _ => match name {
                "" => Self::Unnamed,
                "since" => Self::Since,
                "ground" | "basis" => Self::Basis,
                "expiresat" => Self::Field("expiration time", |grant| &mut grant.expires_at),
                "proof" => Self::Field("proof", |grant| &mut grant.proof),
                "proofsha256" => Self::Field("proof checksum", |grant| &mut grant.proof_sha256),
                "consumername" => Self::Field("consumer name", |grant| &mut grant.consumer_name),
                "consentpurpose" | "goods" => Self::Field("consent purpose", |grant| &mut grant.purpose),
                "consentrequest" => Self::Field("consent request", |grant| &mut grant.consent_request),
                _ if BRAND_NAMES.contains(&name) => Self::Field("brand", |grant| &mut grant.brand),
                "notes" => Self::Field("notes", |grant| &mut grant.notes),
                "grantedby" => Self::Field("granted by", |grant| &mut grant.granted_by),
                "source" => Self::Field("source", |grant| &mut grant.source),
                _ if is_ignorable => Self::Ignored,
                _ => return None,
            },
        })
    }

    /// Returns the label shown to the user.
    pub fn meaning(self) -> &'static str {
        match self {
            Self::Phone => "phone number",
            Self::Date(Basis::Purchase) => "purchase date",
            Self::Date(Basis::Inquiry) => "inquiry date",
            Self::Date(Basis::WrittenConsent) => "consent date",
            Self::Date(Basis::ExpressConsent) => "express consent date",
            Self::Since => "date",
            Self::Basis => "basis",
            Self::Field(meaning, _) => meaning,
            Self::Ignored | Self::Company | Self::Unnamed => "ignored",
        }
    }
}
