//! Encodes audit records as Parquet, one row group at a time.

use std::sync::Arc;

use dnc_proto::v1;
use jiff::Timestamp;
use parquet::basic::Compression;
use parquet::data_type::{ByteArray, ByteArrayType, Int64Type};
use parquet::errors::ParquetError;
use parquet::file::properties::WriterProperties;
use parquet::file::writer::SerializedFileWriter;
use parquet::schema::parser::parse_message_type;

use super::{COLUMNS, Column};
use crate::Error;

/// A streaming encoder for one Parquet file.
pub struct ParquetWriter(SerializedFileWriter<Vec<u8>>);

// === impl ParquetWriter ===

impl ParquetWriter {
    pub fn new() -> Result<ParquetWriter, Error> {
        let fields = COLUMNS.map(|(name, column)| match column {
            Column::Text(_) | Column::ClientText(_) => format!("required binary {name} (STRING);"),
            Column::Count(_) => format!("required int64 {name};"),
            Column::Time => format!("required int64 {name} (TIMESTAMP(MILLIS,true));"),
        });
        let schema = parse_message_type(&format!("message record {{ {} }}", fields.concat()))?;
        let properties = WriterProperties::builder().set_compression(Compression::SNAPPY).build();
        Ok(ParquetWriter(SerializedFileWriter::new(Vec::new(), Arc::new(schema), Arc::new(properties))?))
    }

    /// Adds a row group, and returns the bytes that are ready to send.
    pub fn write(&mut self, rows: &[v1::AuditRecord]) -> Result<Vec<u8>, Error> {
        if rows.is_empty() {
            return Ok(Vec::new());
        }
        let mut group = self.0.next_row_group()?;
        for (_, column) in COLUMNS {
            let mut writer = group.next_column()?.expect("the schema is built from COLUMNS");
            let texts = |get: &dyn Fn(&v1::AuditRecord) -> String| -> Vec<ByteArray> {
                rows.iter().map(|record| get(record).into_bytes().into()).collect()
            };
            let numbers = |get: &dyn Fn(&v1::AuditRecord) -> i64| -> Vec<i64> { rows.iter().map(get).collect() };
            let ms = |record: &v1::AuditRecord| record.at.parse::<Timestamp>().unwrap_or_default().as_millisecond();
            match column {
                Column::Text(get) => writer.typed::<ByteArrayType>().write_batch(&texts(&get), None, None),
                Column::ClientText(get) => {
                    writer.typed::<ByteArrayType>().write_batch(&texts(&|row| get(row).into()), None, None)
                }
                Column::Count(get) => {
                    writer.typed::<Int64Type>().write_batch(&numbers(&|row| get(row).cast_signed()), None, None)
                }
                Column::Time => writer.typed::<Int64Type>().write_batch(&numbers(&ms), None, None),
            }?;
            writer.close()?;
        }
        group.close()?;
        Ok(std::mem::take(self.0.inner_mut()))
    }

    /// Returns the remaining bytes, including the footer.
    pub fn finish(self) -> Result<Vec<u8>, Error> {
        Ok(self.0.into_inner()?)
    }
}

impl From<ParquetError> for Error {
    fn from(error: ParquetError) -> Error {
        Error::Export(error.to_string())
    }
}
