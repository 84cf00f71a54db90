//! The code that all unary calls share.
//!
//! tonic's framing, compression and error handling are generic over the messages, and would be compiled for each call in
//! each crate that makes or serves it. The generated code calls these functions instead, with the message types erased.

use bytes::{Buf, Bytes};
use std::sync::Arc;
use tonic::client::GrpcService;
use tonic::codec::{Codec, DecodeBuf, Decoder, EnabledCompressionEncodings, EncodeBuf, Encoder};
use tonic::codegen::{Body, BoxFuture, StdError, http};
use tonic::server::UnaryService;
use tonic::{GrpcMethod, Request, Response, Status};

/// A request or response. It has no blanket implementation, so that its methods are compiled in this crate only.
pub(crate) trait UnaryMessage: Send + Sync + 'static {
    fn encode(&self, buffer: &mut EncodeBuf<'_>) -> Result<(), prost::EncodeError>;

    fn decode(bytes: Bytes) -> Result<Self, prost::DecodeError>
    where
        Self: Sized;
}

macro_rules! unary_message {
    ($message:ty) => {
        impl $crate::unary::UnaryMessage for $message {
            fn encode(&self, buffer: &mut tonic::codec::EncodeBuf<'_>) -> Result<(), prost::EncodeError> {
                prost::Message::encode(self, buffer)
            }

            fn decode(bytes: bytes::Bytes) -> Result<Self, prost::DecodeError> {
                prost::Message::decode(bytes)
            }
        }
    };
}
pub(crate) use unary_message;

pub(crate) struct Outgoing(Box<dyn UnaryMessage>);

pub(crate) fn erase_request(request: Request<impl UnaryMessage>) -> Request<Outgoing> {
    let (metadata, extensions, message) = request.into_parts();
    Request::from_parts(metadata, extensions, Outgoing(Box::new(message)))
}

pub(crate) fn erase_response(
    response: Result<Response<impl UnaryMessage>, Status>,
) -> Result<Response<Outgoing>, Status> {
    let (metadata, message, extensions) = response?.into_parts();
    Ok(Response::from_parts(metadata, Outgoing(Box::new(message)), extensions))
}

pub(crate) fn decode_request<M: UnaryMessage>(request: Request<Bytes>) -> Result<Request<M>, Status> {
    let (metadata, extensions, bytes) = request.into_parts();
    Ok(Request::from_parts(metadata, extensions, M::decode(bytes).map_err(malformed)?))
}

pub(crate) fn decode_response<M: UnaryMessage>(
    response: Result<Response<Bytes>, Status>,
) -> Result<Response<M>, Status> {
    let (metadata, bytes, extensions) = response?.into_parts();
    Ok(Response::from_parts(metadata, M::decode(bytes).map_err(malformed)?, extensions))
}

/// gRPC prescribes `INTERNAL` for a message that cannot be parsed.
fn malformed(error: prost::DecodeError) -> Status {
    Status::internal(error.to_string())
}

/// Sends a request to `path`, which has the form `/service/method`.
pub(crate) async fn call<T>(
    client: &mut tonic::client::Grpc<T>,
    path: &'static str,
    mut request: Request<Outgoing>,
) -> Result<Response<Bytes>, Status>
where
    T: GrpcService<tonic::body::Body>,
    T::ResponseBody: Send + 'static,
    <T::ResponseBody as Body>::Error: Into<StdError>,
{
    client.ready().await.map_err(|error| Status::unknown(format!("Service was not ready: {}", error.into())))?;
    let (service, method) = path[1..].split_once('/').expect("a generated path names a service and a method");
    request.extensions_mut().insert(GrpcMethod::new(service, method));
    client.unary(request, http::uri::PathAndQuery::from_static(path), ErasedCodec).await
}

pub(crate) struct ServerOptions {
    pub(crate) accept_compression: EnabledCompressionEncodings,
    pub(crate) send_compression: EnabledCompressionEncodings,
    pub(crate) request_bytes_max: Option<usize>,
    pub(crate) response_bytes_max: Option<usize>,
}

type ResponseFuture = BoxFuture<Response<Outgoing>, Status>;

/// Answers `request` with one method of `service`.
pub(crate) fn serve<T, B>(
    options: ServerOptions,
    service: Arc<T>,
    request: http::Request<B>,
    method: fn(Arc<T>, Request<Bytes>) -> ResponseFuture,
) -> BoxFuture<http::Response<tonic::body::Body>, !>
where
    T: Send + Sync + 'static,
    B: Body<Error: Into<StdError> + Send> + Send + 'static,
{
    let handler = Handler(Box::new(move |request| method(service.clone(), request)));
    let mut server = tonic::server::Grpc::new(ErasedCodec)
        .apply_compression_config(options.accept_compression, options.send_compression)
        .apply_max_message_size_config(options.request_bytes_max, options.response_bytes_max);
    Box::pin(async move { Ok(server.unary(handler, request).await) })
}

struct Handler(Box<dyn Fn(Request<Bytes>) -> ResponseFuture + Send>);

impl UnaryService<Bytes> for Handler {
    type Response = Outgoing;
    type Future = ResponseFuture;

    fn call(&mut self, request: Request<Bytes>) -> ResponseFuture {
        self.0(request)
    }
}

/// Encodes any message, and leaves decoding to the caller. Neither direction copies a message.
struct ErasedCodec;

impl Codec for ErasedCodec {
    type Encode = Outgoing;
    type Decode = Bytes;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        Self
    }

    fn decoder(&mut self) -> Self {
        Self
    }
}

impl Encoder for ErasedCodec {
    type Item = Outgoing;
    type Error = Status;

    fn encode(&mut self, message: Outgoing, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        message.0.encode(buffer).map_err(|error| Status::internal(error.to_string()))
    }
}

impl Decoder for ErasedCodec {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(buffer.copy_to_bytes(buffer.remaining())))
    }
}
