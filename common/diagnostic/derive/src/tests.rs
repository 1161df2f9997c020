//! The compile errors of the derives. The tests of `dnc_core::base::failure` run the code that they generate.

use syn::{DeriveInput, parse_quote};

use crate::{Traits, expand};

fn errors(input: &DeriveInput, traits: Traits) -> Vec<String> {
    expand::impls(input, traits).err().into_iter().flatten().map(|error| error.to_string()).collect()
}

/// The errors of an enum whose only variant has these keys and two fields.
fn errors_of_keys(keys: &str, traits: Traits) -> Vec<String> {
    errors(&syn::parse_str(&format!("enum Error {{ #[failure({keys})] Busy(u32, u32) }}")).unwrap(), traits)
}

#[test]
fn each_invalid_attribute_is_rejected_with_its_cause() {
    for (keys, expected) in [
        (r#"code = "busy""#, "`kind` is missing"),
        ("kind = Exhausted", "expected either `code` or `reason_of`"),
        (r#"kind = Exhausted, code = "busy", reason_of = _0"#, "expected either `code` or `reason_of`"),
        ("kind = Exhausted, reason_of = _0, params(limit = _1)", "`params` needs `code`"),
        (r#"kind = Exhausted, code = "TooBusy""#, "a code is in snake case"),
        (r#"kind = Exhausted, code = """#, "a code is in snake case"),
        ("kind = Exhausted, code = busy", "expected string literal"),
        (r#"kind = Exhausted, kind = Invalid, code = "busy""#, "`kind` is given twice"),
        (r#"kind = Exhausted, code = "busy", params(a = _0, a = _1)"#, "the parameter `a` is given twice"),
        (r#"kind = Exhausted, code = "busy", retry = _0"#, "unknown key `retry`"),
        ("transparent, kind = Invalid", "`transparent` takes no other key"),
        ("transparent", "`transparent` needs exactly one field"),
    ] {
        let errors = errors_of_keys(keys, Traits::FailureAndDiagnose);
        assert!(errors.len() == 1 && errors[0].starts_with(expected), "{keys}: {errors:?}");
    }
}

#[test]
fn diagnose_accepts_a_code_but_no_kind_or_retry_delay() {
    assert_eq!(errors_of_keys(r#"code = "busy", params(limit = _0)"#, Traits::Diagnose), [""; 0]);
    for keys in [r#"kind = Exhausted, code = "busy""#, r#"code = "busy", retry_after = _0"#] {
        assert!(errors_of_keys(keys, Traits::Diagnose)[0].contains("need `#[derive(Failure)]`"), "{keys}");
    }
}

#[test]
fn every_variant_without_exactly_one_attribute_is_named() {
    let input = parse_quote! {
        enum Error {
            Missing,
            #[failure(transparent)]
            Declared(Other),
            #[failure(kind = Invalid)]
            #[failure(code = "split")]
            Split,
        }
    };
    let expected =
        ["`Missing` needs a `#[failure(...)]` attribute", "`Split` has more than one `#[failure(...)]` attribute"];
    assert_eq!(errors(&input, Traits::FailureAndDiagnose), expected);
}

#[test]
fn an_attribute_on_the_enum_and_a_union_are_rejected() {
    let on_enum = parse_quote! {
        #[failure(kind = Invalid)]
        enum Error {}
    };
    assert_eq!(errors(&on_enum, Traits::Diagnose), ["`#[failure(...)]` belongs on each variant, not on the enum"]);
    let union = parse_quote! { union Error { code: u32 } };
    assert_eq!(errors(&union, Traits::Diagnose), ["an error must be an enum or a struct"]);
}
