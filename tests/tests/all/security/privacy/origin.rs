//! A mock list provider that routers query for single numbers. The number is in the URL, which HTTP clients include in
//! their errors, so it could leak there.

use anyhow::Result;
use dnc_proto::v1;
use dnc_proto::v1::registry_service_client::RegistryServiceClient;
use dnc_tests::grpc::RouterClient;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

/// Starts the mock and sets it as the source of `federal`. It cycles through a 404, a 500 and a closed connection, and
/// stops with the test's runtime.
pub async fn start(router: &RouterClient) -> Result<()> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let url = format!("http://{}/list", listener.local_addr()?);
    tokio::spawn(async move {
        for status in [Some("404 Not Found"), Some("500 Internal Server Error"), None].into_iter().cycle() {
            let Ok((socket, _)) = listener.accept().await else { return };
            tokio::spawn(respond(socket, status));
        }
    });
    let settings =
        v1::RegistrySettings { lookup_url: Some(format!("{url}/{{number}}")), url: Some(url), ..Default::default() };
    let request =
        v1::UpdateRegistryRequest { registry: "federal".into(), settings: Some(settings), ..Default::default() };
    RegistryServiceClient::new(router.channel()).update_registry(request).await?;
    Ok(())
}

/// Responds with `status` and echoes the request in the body. `None` closes the connection without a response.
async fn respond(mut socket: TcpStream, status: Option<&str>) -> std::io::Result<()> {
    let mut request = Vec::new();
    while !request.ends_with(b"\r\n\r\n") && socket.read_buf(&mut request).await? > 0 {}
    let Some(status) = status else { return Ok(()) };
    let head = format!("HTTP/1.1 {status}\r\nconnection: close\r\ncontent-length: {}\r\n\r\n", request.len());
    socket.write_all(&[head.as_bytes(), &request].concat()).await
}
