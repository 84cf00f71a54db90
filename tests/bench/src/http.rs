//! HTTP/1.1 requests to one server, over connections that stay open.

use anyhow::{Result, ensure};
use axum::body::Body;
use axum::http::{Method, Request, header, request};
use bytes::Bytes;
use hyper_util::client::legacy::{Client, connect::HttpConnector};
use hyper_util::rt::TokioExecutor;

#[derive(Clone)]
pub(crate) struct Http {
    client: Client<HttpConnector, Body>,
    address: String,
}

impl Http {
    pub(crate) fn new(address: &str) -> Self {
        let mut connector = HttpConnector::new();
        connector.set_nodelay(true);
        Self { client: Client::builder(TokioExecutor::new()).build(connector), address: address.to_owned() }
    }

    pub(crate) async fn send(&self, method: Method, target: &str, body: Bytes) -> Result<Bytes> {
        self.exchange(Request::builder().method(method), target, body.into()).await
    }

    pub(crate) async fn post_query(&self, target: &str, query: &'static str) -> Result<Bytes> {
        let request = Request::builder().method(Method::POST).header(header::CONTENT_TYPE, "application/xquery");
        self.exchange(request, target, query.into()).await
    }

    async fn exchange(&self, request: request::Builder, target: &str, body: Body) -> Result<Bytes> {
        let request = request.uri(format!("http://{}{target}", self.address)).body(body)?;
        let response = self.client.request(request).await?;
        let status = response.status();
        let body = axum::body::to_bytes(Body::new(response.into_body()), usize::MAX).await?;
        ensure!(status.is_success(), "{status}: {}", String::from_utf8_lossy(&body));
        Ok(body)
    }
}
