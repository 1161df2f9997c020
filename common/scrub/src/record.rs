//! Converts a receipt to a record of the import history, within the history's size limits.

use dnc_core::base::failure::MAX_ID_BYTES;
use dnc_proto::v1;
use serde_json::Value;

use crate::Receipt;

const MAX_LAYOUT_BYTES: usize = 32 << 10;
const MAX_RECEIPT_BYTES: usize = 64 << 10;

impl Receipt {
    /// The requests that record this scrub. The second still needs its `import_id`.
    pub fn to_record(&self) -> (v1::StartImportRecordRequest, v1::FinishImportRecordRequest) {
        let layout = self.tables.first().map(|table| &table.layout);
        let json = layout.and_then(|layout| serde_json::to_string(layout).ok());
        let start = v1::StartImportRecordRequest {
            kind: "scrub".into(),
            request_id: self.scrub_id.trim_start_matches("scrub-").into(),
            author: self.checked_by[..self.checked_by.floor_char_boundary(MAX_ID_BYTES)].into(),
            file_name: self.input.name.clone(),
            sha256: self.input.sha256.clone(),
            layout_name: layout.map(|layout| layout.name.clone()).unwrap_or_default(),
            layout: json.filter(|json| json.len() <= MAX_LAYOUT_BYTES).unwrap_or_default(),
            ..Default::default()
        };
        let rows = self.rows;
        let counts =
            [("rows", rows.total), ("clean", rows.clean), ("blocked", rows.blocked), ("unknown", rows.unknown)];
        let finish = v1::FinishImportRecordRequest {
            import_id: String::new(),
            counts: counts.map(|(name, count)| v1::ImportCount { name: name.into(), count }).into(),
            receipt: reduced(serde_json::to_value(self).unwrap_or_default()),
        };
        (start, finish)
    }
}

/// Empties the largest fields until the receipt fits, and names them in `omitted_fields`.
fn reduced(mut receipt: Value) -> String {
    let fields = receipt.as_object().into_iter().flatten();
    let mut sizes: Vec<_> = fields.map(|(name, value)| (value.to_string().len(), name.clone())).collect();
    sizes.sort_unstable();
    let mut omitted = Vec::new();
    while receipt.to_string().len() > MAX_RECEIPT_BYTES
        && let Some((_, name)) = sizes.pop()
    {
        match &mut receipt[name.as_str()] {
            Value::Array(items) => items.clear(),
            Value::Object(items) => items.clear(),
            value => *value = Value::Null,
        }
        omitted.push(name);
        receipt["omitted_fields"] = omitted.clone().into();
    }
    receipt.to_string()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_oversized_receipt_keeps_its_counts_and_names_what_it_omits() {
        let text = reduced(json!({"rows": {"total": 2}, "tables": ["x".repeat(MAX_RECEIPT_BYTES)]}));
        let expected = json!({"rows": {"total": 2}, "tables": [], "omitted_fields": ["tables"]});
        assert_eq!(serde_json::from_str::<Value>(&text).expect("JSON"), expected);
    }
}
