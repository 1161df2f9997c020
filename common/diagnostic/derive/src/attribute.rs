//! Parses and validates the `#[failure(...)]` attribute of one variant or struct.

use syn::meta::ParseNestedMeta;
use syn::{Attribute, Error, Expr, Fields, Ident, LitStr, Result, Token, parse_quote};

use crate::Traits;

/// What the attribute declares.
pub enum Declaration {
    /// The only field supplies everything.
    Transparent,
    Explicit(Box<Mapping>),
}

/// How a variant is reported to a client.
pub struct Mapping {
    /// `None` only if the derive is `Diagnose`.
    pub kind: Option<Expr>,
    pub reason: ReasonSource,
    pub retry_after: Option<Expr>,
}

/// Where the code and the parameters come from.
pub enum ReasonSource {
    Code { code: LitStr, params: Vec<Param> },
    Wrapped(Expr),
}

pub struct Param {
    pub name: Ident,
    pub value: Expr,
}

/// The keys of an attribute, before their combination is validated.
#[derive(Default)]
struct Keys {
    transparent: Option<()>,
    kind: Option<Expr>,
    code: Option<LitStr>,
    params: Option<Vec<Param>>,
    reason_of: Option<Expr>,
    retry_after: Option<Expr>,
}

/// Reads the declaration of the variant or struct `name`.
pub fn parse(name: &Ident, attributes: &[Attribute], fields: &Fields, traits: Traits) -> Result<Declaration> {
    let mut found = attributes.iter().filter(|attribute| attribute.path().is_ident("failure"));
    let Some(attribute) = found.next() else {
        return Err(Error::new_spanned(name, format!("`{name}` needs a `#[failure(...)]` attribute")));
    };
    if let Some(second) = found.next() {
        return Err(Error::new_spanned(second, format!("`{name}` has more than one `#[failure(...)]` attribute")));
    }
    let mut keys = Keys::default();
    attribute.parse_nested_meta(|meta| keys.add(&meta))?;
    keys.validate(fields, traits).map_err(|message| Error::new_spanned(attribute, message))
}

impl Keys {
    fn add(&mut self, meta: &ParseNestedMeta<'_>) -> Result<()> {
        let key = meta.path.require_ident()?.to_string();
        let is_repeated = match key.as_str() {
            "transparent" => self.transparent.replace(()).is_some(),
            "kind" => self.kind.replace(meta.value()?.parse()?).is_some(),
            "code" => self.code.replace(parse_code(meta)?).is_some(),
            "params" => self.params.replace(parse_params(meta)?).is_some(),
            "reason_of" => self.reason_of.replace(meta.value()?.parse()?).is_some(),
            "retry_after" => self.retry_after.replace(meta.value()?.parse()?).is_some(),
            _ => {
                let expected = "`kind`, `code`, `params`, `reason_of`, `retry_after` or `transparent`";
                return Err(meta.error(format!("unknown key `{key}`; expected {expected}")));
            }
        };
        if is_repeated { Err(meta.error(format!("`{key}` is given twice"))) } else { Ok(()) }
    }

    fn validate(self, fields: &Fields, traits: Traits) -> std::result::Result<Declaration, &'static str> {
        let Self { transparent, kind, code, params, reason_of, retry_after } = self;
        let has_failure_keys = kind.is_some() || retry_after.is_some();
        if transparent.is_some() {
            if has_failure_keys || code.is_some() || params.is_some() || reason_of.is_some() {
                return Err("`transparent` takes no other key; to take only the code from a field, use `reason_of`");
            }
            if fields.len() != 1 {
                return Err("`transparent` needs exactly one field; use `kind` and `reason_of` to name one of several");
            }
            return Ok(Declaration::Transparent);
        }
        if traits == Traits::FailureAndDiagnose && kind.is_none() {
            return Err("`kind` is missing, such as `kind = NotFound`");
        }
        if traits == Traits::Diagnose && has_failure_keys {
            return Err("`kind` and `retry_after` need `#[derive(Failure)]` instead of `#[derive(Diagnose)]`");
        }
        let reason = match (code, reason_of) {
            (Some(code), None) => ReasonSource::Code { code, params: params.unwrap_or_default() },
            (None, Some(_)) if params.is_some() => return Err("`params` needs `code`; `reason_of` brings its own"),
            (None, Some(wrapped)) => ReasonSource::Wrapped(wrapped),
            (None, None) | (Some(_), Some(_)) => return Err("expected either `code` or `reason_of`"),
        };
        Ok(Declaration::Explicit(Box::new(Mapping { kind, reason, retry_after })))
    }
}

fn parse_code(meta: &ParseNestedMeta<'_>) -> Result<LitStr> {
    let code: LitStr = meta.value()?.parse()?;
    let is_word = |word: &str| !word.is_empty() && word.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9'));
    if !code.value().split('_').all(is_word) {
        return Err(Error::new_spanned(code, "a code is in snake case, such as `list_expired`"));
    }
    Ok(code)
}

fn parse_params(meta: &ParseNestedMeta<'_>) -> Result<Vec<Param>> {
    let mut params: Vec<Param> = Vec::new();
    meta.parse_nested_meta(|param| {
        let name = param.path.require_ident()?.clone();
        if params.iter().any(|earlier| earlier.name == name) {
            return Err(param.error(format!("the parameter `{name}` is given twice")));
        }
        let value = if param.input.peek(Token![=]) { param.value()?.parse()? } else { parse_quote!(#name) };
        params.push(Param { name, value });
        Ok(())
    })?;
    Ok(params)
}
