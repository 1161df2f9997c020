//! Reads SOAP responses. A file is one base64 element of up to gigabytes, which an XML parser would buffer whole.

use std::path::Path;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use dnc_remote::SourceError;
use quick_xml::Reader;
use quick_xml::escape::unescape;
use quick_xml::events::Event;
use tokio::fs::File;
use tokio::io::AsyncReadExt;

use crate::sync::download::Download;

/// The result code and the start of the file are within the first chunk.
const CHUNK_BYTES: u64 = 128 << 10;

/// The text of each element with this name, up to the first syntax error.
pub fn texts(xml: &str, name: &str) -> Vec<String> {
    let (mut reader, mut found) = (Reader::from_str(xml), Vec::new());
    loop {
        match reader.read_event() {
            Ok(Event::Start(start)) if start.local_name().into_inner() == name => {
                let text = reader.read_text(start.name()).ok().map(|text| text.into_inner());
                found.extend(text.and_then(|text| Some(unescape(text.trim()).ok()?.into_owned())));
            }
            Ok(Event::Eof) | Err(_) => return found,
            Ok(_) => {}
        }
    }
}

/// The result code of a stored response.
pub async fn code(path: &Path) -> Result<String, SourceError> {
    let head = read_chunk(&mut File::open(path).await.map_err(disk_error)?).await?;
    Ok(texts(&String::from_utf8_lossy(&head), "code").concat())
}

/// Decodes the file in a stored response.
pub async fn decode(path: &Path, mut output: Download) -> Result<Download, SourceError> {
    const START: &[u8] = b"value>";
    let invalid = || SourceError::permanent("the download is incomplete or damaged");
    let mut file = File::open(path).await.map_err(disk_error)?;
    let (mut chunk, mut encoded) = (read_chunk(&mut file).await?, Vec::new());
    let start = chunk.windows(START.len()).position(|text| text == START).ok_or_else(invalid)?;
    chunk.drain(..start + START.len());
    while !chunk.is_empty() {
        let end = chunk.iter().position(|byte| *byte == b'<');
        encoded.extend(chunk[..end.unwrap_or(chunk.len())].iter().copied().filter(|byte| !byte.is_ascii_whitespace()));
        let rest = encoded.split_off(if end.is_some() { encoded.len() } else { encoded.len() / 4 * 4 });
        output = output.write(STANDARD.decode(&encoded).map_err(|_| invalid())?.into()).await?;
        if end.is_some() {
            return Ok(output);
        }
        (chunk, encoded) = (read_chunk(&mut file).await?, rest);
    }
    Err(invalid())
}

async fn read_chunk(file: &mut File) -> Result<Vec<u8>, SourceError> {
    let mut chunk = Vec::with_capacity(CHUNK_BYTES as usize);
    file.take(CHUNK_BYTES).read_to_end(&mut chunk).await.map_err(disk_error)?;
    Ok(chunk)
}

pub fn disk_error(error: std::io::Error) -> SourceError {
    SourceError::transient(format!("cannot use the spool directory: {error}"))
}

#[cfg(test)]
mod tests {
    use sha2::{Digest, Sha256};

    use super::*;

    #[tokio::test]
    async fn a_file_is_decoded_across_chunks_and_line_breaks_unless_its_response_is_cut() {
        let (dir, content) =
            (tempfile::tempdir().unwrap(), Vec::from_iter((0..300_001_u32).map(|index| (index % 251) as u8)));
        let lines = Vec::from_iter(STANDARD.encode(&content).as_bytes().chunks(76)).join(&b"\r\n"[..]);
        for (end, expected) in [("</value></r>", Some(Sha256::digest(&content).into())), ("", None)] {
            let path = dir.path().join("response");
            std::fs::write(&path, [b"<r><code>DownloadOK</code><value>", &lines[..], end.as_bytes()].concat()).unwrap();
            assert_eq!(code(&path).await.unwrap(), "DownloadOK");
            let decoded = decode(&path, Download::create(dir.path(), u64::MAX).unwrap()).await;
            assert_eq!(decoded.ok().map(|file| file.finish("x".into(), None).unwrap().sha256), expected);
        }
    }
}
