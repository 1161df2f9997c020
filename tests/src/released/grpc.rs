//! Checks that the current .proto files are backward compatible with those of an earlier release.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use anyhow::{Context, Result};
use prost::Message;
use prost_types::field_descriptor_proto::Label;
use prost_types::{DescriptorProto, EnumDescriptorProto, FileDescriptorSet, MethodDescriptorProto};

use super::Release;

/// The package of the client-facing API.
const PUBLIC_PACKAGE: &str = "dnc.v1.";

/// Describes removed or changed definitions. Internal protocols count only if the release supports rolling upgrades.
pub fn breaking_changes(release: &Release) -> Result<Vec<String>> {
    let current = schema_lines(&descriptors("today")?);
    let before = schema_lines(&descriptors(&release.commit)?);
    let missing = before.difference(&current).filter(|line| release.rolling || line.starts_with(PUBLIC_PACKAGE));
    Ok(missing.map(|line| format!("{line}: gone or changed")).collect())
}

/// Loads a descriptor set that the build script generated. `name` is a release's commit, or `today` for the current
/// .proto files.
fn descriptors(name: &str) -> Result<FileDescriptorSet> {
    let path = Path::new(env!("OUT_DIR")).join(format!("{name}.protos"));
    let bytes = fs::read(&path).with_context(|| format!("read {}", path.display()))?;
    FileDescriptorSet::decode(&*bytes).with_context(|| format!("decode {}", path.display()))
}

/// Describes each message, field, enum value and method in one line. A schema that lacks a line of an older one is
/// incompatible with it.
fn schema_lines(files: &FileDescriptorSet) -> BTreeSet<String> {
    let mut lines = BTreeSet::new();
    for file in &files.file {
        let package = file.package();
        file.message_type.iter().for_each(|message| message_lines(package, message, &mut lines));
        file.enum_type.iter().for_each(|enum_type| enum_lines(package, enum_type, &mut lines));
        for service in &file.service {
            let methods = service.method.iter().map(|method| method_line(package, service.name(), method));
            lines.extend(methods);
        }
    }
    lines
}

fn message_lines(scope: &str, message: &DescriptorProto, lines: &mut BTreeSet<String>) {
    let name = format!("{scope}.{}", message.name());
    for field in &message.field {
        let repeated = if field.label() == Label::Repeated { "repeated " } else { "" };
        let kind = format!("{repeated}{} {}", field.r#type().as_str_name(), field.type_name());
        lines.insert(format!("{name}.{} = {}, {}", field.name(), field.number(), kind.trim_end()));
    }
    message.nested_type.iter().for_each(|nested| message_lines(&name, nested, lines));
    message.enum_type.iter().for_each(|enum_type| enum_lines(&name, enum_type, lines));
    lines.insert(name);
}

fn enum_lines(scope: &str, enum_type: &EnumDescriptorProto, lines: &mut BTreeSet<String>) {
    let values = enum_type.value.iter();
    lines.extend(values.map(|value| format!("{scope}.{}.{} = {}", enum_type.name(), value.name(), value.number())));
}

fn method_line(package: &str, service: &str, method: &MethodDescriptorProto) -> String {
    let stream = |is_streaming| if is_streaming { "stream " } else { "" };
    let (input_prefix, output_prefix) = (stream(method.client_streaming()), stream(method.server_streaming()));
    let (input, output) = (method.input_type(), method.output_type());
    format!("{package}.{service}/{}({input_prefix}{input}) returns ({output_prefix}{output})", method.name())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn schema_lines_cover_messages_fields_enums_and_methods() {
        let lines = schema_lines(&descriptors("today").expect("the build script generates the descriptors"));
        for line in [
            "dnc.v1.CheckRequest",
            "dnc.v1.CheckRequest.phone_number = 1, TYPE_STRING",
            "dnc.v1.CheckResponse.evidence = 6, repeated TYPE_MESSAGE .dnc.v1.Evidence",
            "dnc.v1.Verdict.VERDICT_CLEAR = 1",
            "dnc.v1.CheckService/CheckStream(stream .dnc.v1.CheckRequest) returns (stream .dnc.v1.CheckResponse)",
        ] {
            assert!(lines.contains(line), "{line}");
        }
        assert!(lines.iter().any(|line| !line.starts_with(PUBLIC_PACKAGE)), "internal protocols should be included");
    }
}
