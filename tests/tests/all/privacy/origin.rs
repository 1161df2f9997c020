//! The origin of a list, which routers ask about single numbers. The number is in the address, where errors of HTTP clients repeat it.

use anyhow::Result;
use dnc_proto::v1;
use dnc_proto::v1::registry_service_client::RegistryServiceClient;
use dnc_tests::grpc::Router;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

/// Makes an origin of `federal` that answers, fails and hangs up by turns. It ends with the test's runtime.
pub async fn start(router: &Router) -> Result<()> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let url = format!("http://{}/list", listener.local_addr()?);
    tokio::spawn(async move {
        for status in [Some("404 Not Found"), Some("500 Internal Server Error"), None].into_iter().cycle() {
            let Ok((socket, _)) = listener.accept().await else { return };
            tokio::spawn(answer(socket, status));
        }
    });
    let settings =
        v1::RegistrySettings { lookup_url: Some(format!("{url}/{{number}}")), url: Some(url), ..Default::default() };
    let request =
        v1::UpdateRegistryRequest { registry: "federal".into(), settings: Some(settings), ..Default::default() };
    RegistryServiceClient::new(router.channel()).update_registry(request).await?;
    Ok(())
}

/// Answers with this status and the request itself, or not at all.
async fn answer(mut socket: TcpStream, status: Option<&str>) -> std::io::Result<()> {
    let mut request = Vec::new();
    while !request.ends_with(b"\r\n\r\n") && socket.read_buf(&mut request).await? > 0 {}
    let Some(status) = status else { return Ok(()) };
    let head = format!("HTTP/1.1 {status}\r\nconnection: close\r\ncontent-length: {}\r\n\r\n", request.len());
    socket.write_all(&[head.as_bytes(), &request].concat()).await
}
