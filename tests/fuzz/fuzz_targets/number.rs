//! Fuzzes phone number parsing, from client-supplied text and from the integers in lists.

#![no_main]

use dnc_core::number::PhoneNumber;
use libfuzzer_sys::fuzz_target;

fuzz_target!(|input: (&str, u64, u16)| {
    let (text, digits, country) = input;
    let parsed = PhoneNumber::parse(text);
    if let Ok(number) = parsed {
        assert_invariants(number);
        assert!(PhoneNumber::parse(&number.to_string()) == Ok(number), "a formatted number should round-trip");
    }
    if let Err(error) = parsed {
        assert!(!error.to_string().contains("5550100"));
    }
    if let Ok(number) = PhoneNumber::from_national(digits, country) {
        assert_invariants(number);
        assert!(number.is_nanp() == (country == 1));
    }
    if let Ok(number) = PhoneNumber::from_u64(digits) {
        assert_eq!(number.to_u64(), digits);
        assert_invariants(number);
    }
});

fn assert_invariants(number: PhoneNumber) {
    assert!(PhoneNumber::from_u64(number.to_u64()) == Ok(number));
    assert!(number.block().number(number.line()) == Some(number));
    assert!(number.area().contains(number) && number.area().contains_block(number.block()));
    assert!(!format!("{number:?}").bytes().any(|byte| byte.is_ascii_digit()));
}
