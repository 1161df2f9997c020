//! The generated handlers of file uploads.

use super::*;

const UPLOAD: &str = "/api/v1/dnc/suppression/upload?reason=asked&added_by=agent&partial=true";

#[tokio::test(flavor = "multi_thread")]
async fn an_upload_with_a_rejected_row_has_status_207() {
    let fake = FakeCluster::at_latest_level();
    for (file, status, rejected) in
        [("phone\n2015550100\n", StatusCode::OK, 0), ("phone\n2015550101\n20155501\n", StatusCode::MULTI_STATUS, 1)]
    {
        let result = expect_json(&fake, post_text(UPLOAD, "text/csv", file), status).await;
        assert_eq!(result["applied"], 1, "{result}");
        assert_eq!(result["rejected"], rejected, "{result}");
    }
}

#[tokio::test]
async fn a_form_is_not_accepted_as_a_file() {
    let form = post_text(UPLOAD, "multipart/form-data; boundary=x", "--x--");
    let problem = expect_problem(&FakeCluster::at_latest_level(), form, StatusCode::BAD_REQUEST).await;
    assert_eq!(problem["reason"], "malformed_request");
}

#[tokio::test]
async fn writes_of_many_items_report_an_unknown_tenant_before_a_malformed_request() {
    let fake = FakeCluster::at_latest_level();
    for (path, status) in [
        ("/api/v1/dnc/suppression/upload?misspelled=1", StatusCode::NOT_FOUND),
        ("/api/v1/dnc/suppression/bulk", StatusCode::NOT_FOUND),
        ("/api/v1/dnc/files/inspect?misspelled=1", StatusCode::BAD_REQUEST),
    ] {
        let mut request = post_text(path, "application/json", "{");
        request.headers_mut().insert(TENANT_KEY, HeaderValue::from_static("nobody"));
        expect_problem(&fake, request, status).await;
    }
}
