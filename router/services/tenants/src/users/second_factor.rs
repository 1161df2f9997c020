//! One-time codes from an authenticator app (RFC 6238), and recovery codes. Does no I/O.

use dnc_core::base::failure::InvalidField;
use dnc_core::catalog::access::users::SecondFactor;
use dnc_keyring::secrets::{SecretOwner, Secrets};
use qrcodegen::{QrCode, QrCodeEcc};
use sha2::{Digest, Sha256};
use totp_rs::{Builder, Secret};

use super::Error;

const SECRET_BYTES: usize = 20;
const RECOVERY_CODES: usize = 10;
/// 120 random bits, so that a fast hash is enough.
const RECOVERY_CODE_BYTES: usize = 15;

/// A new secret, in the forms that an app accepts.
#[derive(serde::Serialize, utoipa::ToSchema)]
pub struct SecondFactorSecret {
    /// In Base32, for typing.
    secret: String,
    /// The `otpauth:` URI.
    uri: String,
    /// The rows of that URI's QR code, with `1` for a dark square.
    qr_code: Vec<String>,
}

/// Which kind of code was accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CodeKind {
    App,
    Recovery,
}

struct Owner<'a>(&'a str);

impl SecretOwner for Owner<'_> {
    fn associated_data(self) -> Vec<u8> {
        format!("dnc/second-factor/{}", self.0).into()
    }
}

pub fn new_secret(name: &str) -> SecondFactorSecret {
    let secret = Secret::new_stack(rand::random()).to_base32();
    let uri = format!("otpauth://totp/dnc:{}?secret={secret}&issuer=dnc", name.replace('+', "%2B"));
    let code = QrCode::encode_text(&uri, QrCodeEcc::Medium).expect("a user's name is short");
    let row = |y| (0..code.size()).map(|x| if code.get_module(x, y) { '1' } else { '0' }).collect();
    SecondFactorSecret { secret, uri, qr_code: (0..code.size()).map(row).collect() }
}

/// Returns the factor and its recovery codes, if `code` shows that the app has the secret.
pub fn enroll(
    secrets: &Secrets,
    name: &str,
    (secret, code): (&str, &str),
    now_ms: u64,
) -> Result<(SecondFactor, Vec<String>), Error> {
    let last_step = matching_step(secret, &normalize(code), now_ms)?.ok_or(Error::WrongCode)?;
    let new_code = |_| {
        let text = Secret::new(rand::random::<[u8; RECOVERY_CODE_BYTES]>().into()).to_base32().to_lowercase();
        [0, 6, 12, 18].map(|start| &text[start..start + 6]).join("-")
    };
    let codes = Vec::from_iter((0..RECOVERY_CODES).map(new_code));
    let recovery_codes = codes.iter().map(|code| hash(&normalize(code))).collect();
    Ok((SecondFactor { secret: secrets.seal(Owner(name), secret)?, last_step, recovery_codes }, codes))
}

/// Accepts each code once.
pub fn use_code(
    secrets: &Secrets,
    name: &str,
    factor: &mut SecondFactor,
    code: &str,
    now_ms: u64,
) -> Result<CodeKind, Error> {
    let code = normalize(code);
    if code.is_empty() {
        return Err(Error::CodeRequired);
    }
    if let Some(index) = factor.recovery_codes.iter().position(|stored| *stored == hash(&code)) {
        factor.recovery_codes.remove(index);
        return Ok(CodeKind::Recovery);
    }
    let step = matching_step(&secrets.open(Owner(name), &factor.secret)?, &code, now_ms)?;
    factor.last_step = step.filter(|step| *step > factor.last_step).ok_or(Error::WrongCode)?;
    Ok(CodeKind::App)
}

/// The app's clock may differ by one step of 30 seconds.
fn matching_step(secret: &str, code: &str, now_ms: u64) -> Result<Option<u64>, InvalidField> {
    let secret = Secret::try_from_base32(secret).ok().filter(|secret| secret.as_bytes().len() == SECRET_BYTES);
    let generator = secret.and_then(|secret| Builder::new().with_secret(secret).build().ok());
    Ok(generator
        .ok_or_else(|| InvalidField::new("secret", "must be 32 characters of Base32"))?
        .check(code, now_ms / 1_000))
}

fn normalize(code: &str) -> String {
    code.chars().filter(char::is_ascii_alphanumeric).map(|char| char.to_ascii_lowercase()).collect()
}

fn hash(code: &str) -> u128 {
    u128::from_be_bytes(*Sha256::digest(code).first_chunk().expect("a hash has 32 bytes"))
}

#[cfg(test)]
mod tests {
    use dnc_keyring::Keyring;

    use super::*;

    #[test]
    fn the_codes_of_rfc_6238_and_recovery_codes_work_once() {
        let secrets = Secrets::from(Keyring::from_text(&"07".repeat(32)).expect("a key"));
        let secret = "GEZDGNBVGY3TQOJQGEZDGNBVGY3TQOJQ";
        assert!(matches!(enroll(&secrets, "ann", (secret, "287083"), 59_000), Err(Error::WrongCode)));
        let (mut factor, codes) = enroll(&secrets, "ann", (secret, "287 082"), 59_000).expect("enrolled");
        let mut attempt = |code: &str, now_s: u64| use_code(&secrets, "ann", &mut factor, code, now_s * 1_000).ok();
        assert_eq!([attempt("287082", 59), attempt("081804", 1_111_111_209), attempt("", 59)], [None; 3]);
        assert_eq!([(); 2].map(|()| attempt("081804", 1_111_111_109)), [Some(CodeKind::App), None]);
        assert_eq!([(); 2].map(|()| attempt(&codes[3].to_uppercase(), 0)), [Some(CodeKind::Recovery), None]);
    }
}
