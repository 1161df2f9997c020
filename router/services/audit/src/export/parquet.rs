//! Parquet, a row group at a time.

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

/// A file being written.
pub struct Parquet(SerializedFileWriter<Vec<u8>>);

// === impl Parquet ===

impl Parquet {
    pub fn new() -> Result<Parquet, Error> {
        let fields = COLUMNS.map(|(name, column)| match column {
            Column::Text(_) | Column::Said(_) => format!("required binary {name} (STRING);"),
            Column::Count(_) => format!("required int64 {name};"),
            Column::Time => format!("required int64 {name} (TIMESTAMP(MILLIS,true));"),
        });
        let schema = parse_message_type(&format!("message record {{ {} }}", fields.concat()))?;
        let properties = WriterProperties::builder().set_compression(Compression::SNAPPY).build();
        Ok(Parquet(SerializedFileWriter::new(Vec::new(), Arc::new(schema), Arc::new(properties))?))
    }

    /// Adds a row group; the bytes that are written by now.
    pub fn write(&mut self, rows: &[v1::AuditRecord]) -> Result<Vec<u8>, Error> {
        if rows.is_empty() {
            return Ok(Vec::new());
        }
        let mut group = self.0.next_row_group()?;
        for (_, column) in COLUMNS {
            let mut writer = group.next_column()?.expect("the schema is made of the columns");
            let texts = |of: &dyn Fn(&v1::AuditRecord) -> String| -> Vec<ByteArray> {
                rows.iter().map(|record| of(record).into_bytes().into()).collect()
            };
            let numbers = |of: &dyn Fn(&v1::AuditRecord) -> i64| -> Vec<i64> { rows.iter().map(of).collect() };
            let ms = |record: &v1::AuditRecord| record.at.parse::<Timestamp>().unwrap_or_default().as_millisecond();
            match column {
                Column::Text(of) => writer.typed::<ByteArrayType>().write_batch(&texts(&of), None, None),
                Column::Said(of) => {
                    writer.typed::<ByteArrayType>().write_batch(&texts(&|row| of(row).into()), None, None)
                }
                Column::Count(of) => {
                    writer.typed::<Int64Type>().write_batch(&numbers(&|row| of(row).cast_signed()), None, None)
                }
                Column::Time => writer.typed::<Int64Type>().write_batch(&numbers(&ms), None, None),
            }?;
            writer.close()?;
        }
        group.close()?;
        Ok(std::mem::take(self.0.inner_mut()))
    }

    /// The rest of the file.
    pub fn finish(self) -> Result<Vec<u8>, Error> {
        Ok(self.0.into_inner()?)
    }
}

impl From<ParquetError> for Error {
    fn from(why: ParquetError) -> Error {
        Error::Export(why.to_string())
    }
}
