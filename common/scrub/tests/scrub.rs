//! End-to-end scrubs of lead files, against a checker that decides by a number's last digit.
#![allow(clippy::unwrap_used, reason = "test helpers")]

use std::collections::BTreeMap;
use std::io::{Cursor, Read, Seek, Write};
use std::sync::{Arc, LazyLock};

use calamine::{Data, Reader, Xlsx};
use dnc_core::base::failure::FailureKind;
use dnc_proto::v1::{self, PackedVerdict};
use dnc_scrub::{CheckError, Checker, CleanNumbers, Error, Receipt, Scrub, ScrubMode};
use futures::FutureExt;
use futures::future::BoxFuture;
use proptest::prelude::*;
use tokio::runtime::Runtime;
use tokio_util::sync::CancellationToken;

static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| Runtime::new().unwrap());
const LIST_EXPIRES: i64 = 1_800_000_000;
const EXEMPTION_EXPIRES: i64 = 1_799_000_000;

/// A last digit of 1 is LISTED, 2 is UNKNOWN, 3 is CLEAR by an exemption, and 9 fails the request. Others are CLEAR.
struct LastDigitChecker;

impl Checker for LastDigitChecker {
    fn check(
        &self,
        numbers: Vec<u64>,
        _: dnc_scrub::CheckReason,
    ) -> BoxFuture<'_, Result<v1::PackedCheckResponse, CheckError>> {
        let answer = |verdict: PackedVerdict, seconds: Option<i64>| v1::PackedAnswer {
            verdict: verdict.into(),
            evidence: vec![v1::Evidence {
                registry: "federal".into(),
                version: 7,
                listed: verdict == PackedVerdict::Listed,
                ..Default::default()
            }],
            valid_until: seconds.map(|seconds| prost_types::Timestamp { seconds, nanos: 0 }),
            expiring_registry: seconds.map(|seconds| if seconds == LIST_EXPIRES { "federal" } else { "" }.into()),
            ..Default::default()
        };
        let missing = v1::MissingList { message: "too old".into(), remedy: "reload".into(), ..Default::default() };
        let exemption = Some(v1::LiftingExemption { ground: "purchase".into(), ..Default::default() });
        let reasons = vec![v1::Reason::FederalDncRegistry.into()];
        let answers = vec![
            answer(PackedVerdict::Clear, Some(LIST_EXPIRES)),
            v1::PackedAnswer { reasons, ..answer(PackedVerdict::Listed, None) },
            v1::PackedAnswer { missing: vec![missing], ..answer(PackedVerdict::Stale, None) },
            v1::PackedAnswer { exemption, ..answer(PackedVerdict::Clear, Some(EXEMPTION_EXPIRES)) },
        ];
        let answer: Vec<u32> =
            numbers.iter().map(|number| if number % 10 < 4 { (number % 10) as u32 } else { 0 }).collect();
        let verdicts = answer.iter().map(|index| answers[*index as usize].verdict as u8).collect();
        let response =
            v1::PackedCheckResponse { verdicts, answers, answer, tenant: "acme".into(), ..Default::default() };
        let rejection = CheckError { kind: FailureKind::Forbidden, message: "revoked".into(), retry_after: None };
        std::future::ready(if numbers.iter().any(|number| number % 10 == 9) { Err(rejection) } else { Ok(response) })
            .boxed()
    }
}

struct ScrubOutput {
    files: BTreeMap<String, Vec<u8>>,
    receipt: Result<Receipt, Error>,
    clean_numbers: Option<CleanNumbers>,
}

impl ScrubOutput {
    fn text(&self, name: &str) -> &str {
        std::str::from_utf8(&self.files[name]).unwrap()
    }
}

fn settings(mode: ScrubMode, verbatim: bool) -> Scrub {
    Scrub {
        max_output_bytes: u64::MAX,
        max_tables: usize::MAX,
        keeps_clean_numbers: true,
        id: dnc_scrub::new_id(),
        file_name: "<leads>".into(),
        read_options: dnc_files::Options::default(),
        mode,
        verbatim,
        checked_by: "test".into(),
        brand: String::new(),
        call: Default::default(),
        with_hours: false,
        with_warnings: false,
        campaign: String::new(),
    }
}

fn scrub_with(input: impl AsRef<[u8]>, mode: ScrubMode, verbatim: bool) -> ScrubOutput {
    let (directory, mut file) = (tempfile::tempdir().unwrap(), tempfile::tempfile().unwrap());
    file.write_all(input.as_ref()).and_then(|()| file.rewind()).unwrap();
    let _runtime = RUNTIME.enter();
    let mut results = settings(mode, verbatim).run(
        file,
        directory.path(),
        Arc::new(LastDigitChecker),
        &CancellationToken::new(),
        &mut |_| {},
    );
    let clean_numbers = results.as_mut().ok().and_then(|results| results.clean_numbers.take());
    let receipt = results.map(|results| results.publish(directory.path()).unwrap());
    let read =
        |entry: std::fs::DirEntry| (entry.file_name().into_string().unwrap(), std::fs::read(entry.path()).unwrap());
    ScrubOutput { files: directory.path().read_dir().unwrap().flatten().map(read).collect(), receipt, clean_numbers }
}

fn scrub(input: impl AsRef<[u8]>, mode: ScrubMode) -> ScrubOutput {
    let scrubbed = scrub_with(input, mode, /* verbatim */ false);
    assert!(scrubbed.receipt.is_ok(), "{:?}", scrubbed.receipt);
    scrubbed
}

const LEADS: &str = "Name,Zip,Phone,Cell\n\
    Ann,07030,(201) 555-0100,N/A\n\
    Bo,07031,2015550100,2015550101\n\
    Cy,07032,2015550102,\n\
    Di,07033,555,2015550103\n\
    Ed,07034,,\n\
    Ann,07030,(201) 555-0100,N/A\n";

#[test]
fn rows_are_split_and_the_receipt_accounts_for_all_of_them() {
    let scrubbed = scrub(LEADS, ScrubMode::Split);
    let ann = "Ann,07030,(201) 555-0100,N/A\n";
    assert_eq!(scrubbed.text("clean.csv"), format!("Name,Zip,Phone,Cell\n{ann}{ann}"));
    assert_eq!(
        scrubbed.text("blocked.csv"),
        "Name,Zip,Phone,Cell,dnc_verdict,dnc_reason,dnc_number,dnc_column,dnc_line,dnc_list\n\
         Bo,07031,2015550100,2015550101,LISTED,federal_dnc_registry,+12015550101,Cell,3,federal list\n\
         Cy,07032,2015550102,,UNKNOWN,stale,+12015550102,Phone,4,\n\
         Di,07033,555,2015550103,INVALID,too few digits,,Phone,5,\n\
         Ed,07034,,,NO_NUMBER,,,,6,\n"
    );
    let receipt: serde_json::Value = serde_json::from_str(scrubbed.text("receipt.json")).unwrap();
    let rows = serde_json::json!({"total": 6, "clean": 2, "blocked": 4, "listed": 1, "unknown": 1, "invalid": 1, "no_number": 1, "excluded": 0});
    assert_eq!((&receipt["rows"], &receipt["tenant"]), (&rows, &"acme".into()));
    assert_eq!(receipt["unknown_advice"], "too old; reload");
    assert_eq!(receipt["outputs"][0]["bytes"], scrubbed.files["clean.csv"].len());
    assert_eq!(receipt["lists"][0]["version"], 7);
    let page = scrubbed.text("receipt.html");
    assert!(page.contains("&#60;leads&#62;") && !page.contains("5550100"), "{page}");
    // The exempt number is in a blocked row, so no clean row relies on its exemption.
    assert_eq!(scrubbed.receipt.unwrap().valid_until.unwrap().as_second(), LIST_EXPIRES);
}

#[test]
fn the_receipt_names_the_blocking_list_and_what_expires() {
    let receipt = scrub(LEADS, ScrubMode::BlankBlocked).receipt.unwrap();
    assert!(receipt.valid_until_reason.contains("relationship or consent expires, which affects 1 of"));
    assert!(receipt.uncovered_area_codes.is_empty(), "a stale list is not a missing one");
    let receipt = scrub(LEADS, ScrubMode::Split).receipt.unwrap();
    assert_eq!(receipt.blocked_by_list["federal list"], 1);
    assert!(
        receipt.valid_until_reason.contains("National DNC list") && receipt.valid_until_reason.contains("affects 2")
    );
    assert_eq!(receipt.blocked_rows[0].cause.label, "On the National DNC list");
    assert_eq!(receipt.blocked_rows.iter().map(|blocked| blocked.rows).sum::<u64>(), receipt.rows.blocked);
}

#[test]
fn the_clean_numbers_are_those_of_the_clean_file_with_their_other_states() {
    let leads = "Phone,Cell,State\n2015550100,2015550101,NJ\n2015550104,,TX\n2015550104,,NJ\n2015550102,,TX\n";
    let clean = |mode| v1::CleanNumbers::from(scrub(leads, mode).clean_numbers.unwrap());
    let in_texas = v1::StateNumbers { state: "US-TX".into(), numbers: vec![12_015_550_104] };
    assert_eq!(clean(ScrubMode::Split).addresses, [in_texas]);
    assert_eq!(clean(ScrubMode::Split).numbers, [12_015_550_104]);
    assert_eq!(clean(ScrubMode::Annotate).numbers, [12_015_550_100, 12_015_550_104]);
    assert_eq!(clean(ScrubMode::BlankBlocked).numbers, [12_015_550_100, 12_015_550_104]);
}

#[test]
fn blanking_keeps_rows_that_have_a_clear_number() {
    let scrubbed = scrub(format!("{LEADS}Flo,07035,2015550100 / 2015550101,\n"), ScrubMode::BlankBlocked);
    let clean: Vec<&str> = scrubbed.text("clean.csv").lines().collect();
    assert_eq!((clean.len(), &clean[2..4]), (5, &["Bo,07031,2015550100,", "Di,07033,,2015550103"][..]));
    assert!(scrubbed.text("blocked.csv").contains("Flo"));
    let receipt = scrubbed.receipt.unwrap();
    assert_eq!((receipt.numbers_blanked, receipt.valid_until.unwrap().as_second()), (2, EXEMPTION_EXPIRES));
}

#[test]
fn annotating_adds_a_verdict_for_each_phone_column_and_cannot_be_repeated() {
    let scrubbed = scrub("Phone,Cell\n2015550103,2015550101\n\n2015550100\n", ScrubMode::Annotate);
    assert_eq!(
        scrubbed.text("annotated.csv"),
        "Phone,Cell,dnc_verdict,dnc_reason,Phone_dnc_verdict,Phone_dnc_reason,Cell_dnc_verdict,Cell_dnc_reason\n\
         2015550103,2015550101,LISTED,federal_dnc_registry,CLEAR,exempt_purchase,LISTED,federal_dnc_registry\n\n\
         2015550100,,CLEAR,,CLEAR,,,\n"
    );
    let again = scrub_with(&scrubbed.files["annotated.csv"], ScrubMode::Annotate, /* verbatim */ false);
    assert!(again.receipt.unwrap_err().to_string().contains("earlier scrub") && again.files.is_empty());
}

#[test]
fn formulas_are_escaped_but_numbers_are_not() {
    let input = "Phone,A,B,C\n+1 201 555 0100 x5,=1+1,\"@SUM(A1,B1)\",-5.20\n";
    let scrubbed = scrub(input, ScrubMode::Split);
    assert_eq!(scrubbed.text("clean.csv"), "Phone,A,B,C\n+1 201 555 0100 x5,'=1+1,\"'@SUM(A1,B1)\",-5.20\n");
    assert_eq!(scrubbed.receipt.unwrap().formulas_escaped, 2);
    assert_eq!(scrub_with(input, ScrubMode::Split, /* verbatim */ true).text("clean.csv"), input);
}

#[test]
fn the_clean_file_keeps_the_encoding_delimiter_and_line_endings() {
    let utf16 = "\u{feff}Name\tPhone\r\nJosé\t2015550100\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
    for input in [
        b"\xef\xbb\xbfName;Phone\r\n\"a\r\nb\";2015550100\r\n".to_vec(),
        b"sep=|\nName|Phone\nJos\xe9|2015550100\n".to_vec(),
        b"Name,Phone\rAnn,2015550100\r".to_vec(),
        b"201-555-0100\n(201) 555-0104\n".to_vec(),
        b"Name,Phone\n".to_vec(),
        utf16,
    ] {
        assert_eq!(scrub(&input, ScrubMode::Split).files["clean.csv"], input, "{}", String::from_utf8_lossy(&input));
    }
}

#[test]
fn a_row_that_does_not_fit_the_header_is_blocked_whole() {
    let scrubbed = scrub("Phone,Name\n2015550100,Ann\n2015550100,Doe,2015550101\n2015550100,\"Bo\n", ScrubMode::Split);
    assert_eq!(scrubbed.text("clean.csv"), "Phone,Name\n2015550100,Ann\n");
    let blocked = rows(&scrubbed.files["blocked.csv"], b',');
    assert_eq!(blocked[0][..3], ["2015550100,Doe,2015550101", "", "INVALID"]);
    assert_eq!(blocked[1][..3], ["2015550100,\"Bo", "", "INVALID"]);
}

#[test]
fn a_failure_after_many_rows_leaves_no_file() {
    let scrubbed = scrub_with(format!("Phone\n{}2015550109\n", "2015550100\n".repeat(30_000)), ScrubMode::Split, false);
    assert!(matches!(scrubbed.receipt, Err(Error::Check(_))) && scrubbed.files.is_empty());
}

#[test]
fn a_failure_with_many_rows_left_to_read_reports_its_own_cause() {
    let rows = "2015550100,CLEAR\n".repeat(60_000);
    let failed = scrub_with(format!("Phone,Note\n2015550109,\n{rows}"), ScrubMode::Split, false);
    assert!(matches!(failed.receipt, Err(Error::Check(_))) && failed.files.is_empty());
    let rejected = scrub_with(format!("Phone,dnc_verdict\n2015550109,\n{rows}"), ScrubMode::Annotate, false);
    assert!(matches!(rejected.receipt, Err(Error::UnsupportedInput(_))) && rejected.files.is_empty());
}

#[test]
fn order_is_kept_across_batches() {
    let row = |id: usize| format!("r{id},201555010{}\n", id % 2);
    let scrubbed = scrub(format!("Name,Phone\n{}", String::from_iter((0..40_000).map(row))), ScrubMode::Split);
    assert!(
        scrubbed.text("clean.csv") == format!("Name,Phone\n{}", String::from_iter((0..40_000).step_by(2).map(row)))
    );
}

#[test]
fn a_workbook_gives_workbooks_with_its_sheets_and_types() {
    let mut workbook = rust_xlsxwriter::Workbook::new();
    let (day, format) = (rust_xlsxwriter::ExcelDateTime::from_ymd(2026, 3, 4).unwrap(), "m/d/yy");
    for name in ["East", "West"] {
        let sheet = workbook.add_worksheet().set_name(name).unwrap();
        sheet.write_row(0, 0, ["Zip", "Phone", "Note", "Added"]).unwrap();
        sheet.write(1, 0, "07030").unwrap().write(1, 1, 2_015_550_100.0).unwrap().write(1, 2, "=\"a\"\nb").unwrap();
        sheet.write_with_format(1, 3, &day, &rust_xlsxwriter::Format::new().set_num_format(format)).unwrap();
        sheet.write(2, 1, "201-555-0101").unwrap();
    }
    let scrubbed = scrub(workbook.save_to_buffer().unwrap(), ScrubMode::Split);
    let sheets = |name: &str| Xlsx::new(Cursor::new(&scrubbed.files[name])).unwrap().worksheets();
    let clean = sheets("clean.xlsx");
    assert_eq!(
        Vec::from_iter(clean.iter().map(|(name, cells)| (name.as_str(), cells.height()))),
        [("East", 2), ("West", 2)]
    );
    let row = clean[1].1.rows().nth(1).unwrap();
    assert_eq!(
        row[..3],
        [Data::String("07030".into()), Data::Float(2_015_550_100.0), Data::String("=\"a\"\nb".into())]
    );
    assert!(matches!(&row[3], Data::DateTime(datetime) if datetime.to_ymd_hms_milli().2 == 4), "{row:?}");
    assert_eq!(sheets("blocked.xlsx")[0].1.get((1, 4)), Some(&Data::String("LISTED".into())));
}

#[test]
fn the_zip_has_the_same_files() {
    let (directory, mut file) = (tempfile::tempdir().unwrap(), tempfile::tempfile().unwrap());
    file.write_all(LEADS.as_bytes()).unwrap();
    let _runtime = RUNTIME.enter();
    let results = settings(ScrubMode::Split, /* verbatim */ false).run(
        file,
        directory.path(),
        Arc::new(LastDigitChecker),
        &CancellationToken::new(),
        &mut |_| {},
    );
    let mut zip = zip::ZipArchive::new(results.unwrap().zip(directory.path()).unwrap()).unwrap();
    let mut clean = String::new();
    zip.by_name("clean.csv").unwrap().read_to_string(&mut clean).unwrap();
    assert_eq!((zip.len(), clean.as_str()), (4, scrub(LEADS, ScrubMode::Split).text("clean.csv")));
    assert_eq!(directory.path().read_dir().unwrap().count(), 0);
}

fn rows(text: &[u8], delimiter: u8) -> Vec<Vec<String>> {
    let mut reader = csv::ReaderBuilder::new().delimiter(delimiter).from_reader(text);
    reader.deserialize().map(Result::unwrap).collect()
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, rng_seed: proptest::test_runner::RngSeed::Fixed(1), ..Default::default() })]

    #[test]
    fn clean_plus_blocked_is_the_input_and_clean_has_only_clear_numbers(
        table in proptest::collection::vec(
            ("[a-cé01 ,;|\t\"\n]{0,16}", "(201555010[0-4]|\\(201\\) 555-010[0-4]|555)?", "(\\+1201555010[0-4]|201555010[01] / 201555010[01])?"),
            1..20,
        ),
        delimiter in proptest::sample::select(b",;\t|".as_slice()),
        (quotes_all, is_crlf, blanks) in any::<(bool, bool, bool)>(),
    ) {
        let mut writer = csv::WriterBuilder::new()
            .delimiter(delimiter)
            .quote_style(if quotes_all { csv::QuoteStyle::Always } else { csv::QuoteStyle::Necessary })
            .terminator(if is_crlf { csv::Terminator::CRLF } else { csv::Terminator::Any(b'\n') })
            .from_writer(Vec::new());
        writer.write_record(["Row", "Home Phone", "Note", "Mobile"]).unwrap();
        let table = table.into_iter().enumerate().map(|(id, (note, home, mobile))| vec![format!("r{id:02}"), home, note, mobile]);
        let table: Vec<Vec<String>> = table.collect();
        table.iter().for_each(|row| writer.write_record(row).unwrap());
        let scrubbed = scrub_with(writer.into_inner().unwrap(), if blanks { ScrubMode::BlankBlocked } else { ScrubMode::Split }, true);
        prop_assert!(scrubbed.receipt.is_ok(), "{:?}", scrubbed.receipt);

        let is_clear = |cell: &String| cell.split(" / ").all(|number| number.len() > 3 && !number.ends_with(['1', '2']));
        let (mut clean, mut blocked) = (Vec::new(), Vec::new());
        for mut row in table {
            let has_other = [1, 3].iter().any(|at| !row[*at].is_empty() && !is_clear(&row[*at]));
            if (is_clear(&row[1]) || is_clear(&row[3])) && (blanks || !has_other) {
                [1, 3].into_iter().for_each(|at| if !is_clear(&row[at]) { row[at].clear() });
                clean.push(row);
            } else {
                blocked.push(row);
            }
        }
        prop_assert_eq!(rows(&scrubbed.files["clean.csv"], delimiter), clean);
        let written = rows(&scrubbed.files["blocked.csv"], delimiter);
        prop_assert_eq!(Vec::from_iter(written.iter().map(|row| row[..4].to_vec())), blocked);
    }
}
