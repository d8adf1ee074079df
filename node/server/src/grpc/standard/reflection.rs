//! gRPC server reflection, which lets tools such as grpcurl work without the `.proto` files.

use axum::body::Body;
use http_body_util::BodyExt;
use taskstore_wire::frames::Frames;
use tonic::{Code, Status};
use tonic_reflection::pb::v1::server_reflection_request::MessageRequest;
use tonic_reflection::pb::v1::server_reflection_response::MessageResponse;
use tonic_reflection::pb::v1::{
    ErrorResponse, ExtensionNumberResponse, FileDescriptorResponse, ListServiceResponse,
    ServerReflectionRequest, ServerReflectionResponse, ServiceResponse,
};

use super::Call;
use super::descriptors::{self, POOL};
use crate::error::{ApiResult, Problem};
use service::pool::SMALL_RESPONSE_BYTES;

/// Enough for a host and a symbol. A partial request fits in the memory that is planned for a long poll.
const REQUEST_BYTES_MAX: usize = 1 << 10;

pub async fn serve(call: &mut Call<'_>, mut body: Body) -> Result<(), Status> {
    let malformed = |error| Problem::malformed("message", error);
    let mut frames = Frames::new(REQUEST_BYTES_MAX);
    while let Some(Ok(frame)) = body.frame().await {
        frames.push(frame.into_data().unwrap_or_default());
        while let Some(request) = frames.message().map_err(malformed)? {
            // Small responses are never rejected, so a client that does not read could pile them up.
            call.send(&respond(request)?, SMALL_RESPONSE_BYTES)?;
            tokio::task::yield_now().await;
        }
    }
    match frames.is_empty() {
        true => Ok(()),
        false => Err(Problem::field("message", "is incomplete").into()),
    }
}

fn respond(request: ServerReflectionRequest) -> ApiResult<ServerReflectionResponse> {
    let query = request.message_request.as_ref();
    let query = query.ok_or_else(|| Problem::field("message_request", "is required"))?;
    let response = look_up(query).unwrap_or_else(|| {
        MessageResponse::ErrorResponse(ErrorResponse {
            error_code: Code::NotFound.into(),
            error_message: "unknown file, symbol or extension".into(),
        })
    });
    Ok(ServerReflectionResponse {
        valid_host: request.host.clone(),
        original_request: Some(request),
        message_response: Some(response),
    })
}

fn look_up(query: &MessageRequest) -> Option<MessageResponse> {
    let file = match query {
        MessageRequest::FileByFilename(name) => POOL.get_file_by_name(name)?,
        MessageRequest::FileContainingSymbol(symbol) => descriptors::file_of_symbol(symbol)?,
        MessageRequest::FileContainingExtension(extension) => {
            let message = POOL.get_message_by_name(&extension.containing_type)?;
            let number = extension.extension_number.try_into().ok()?;
            message.get_extension(number)?.parent_file()
        }
        MessageRequest::AllExtensionNumbersOfType(name) => {
            let message = POOL.get_message_by_name(name)?;
            let numbers = ExtensionNumberResponse {
                base_type_name: name.clone(),
                extension_number: message.extensions().map(|it| it.number() as i32).collect(),
            };
            return Some(MessageResponse::AllExtensionNumbersResponse(numbers));
        }
        MessageRequest::ListServices(_) => {
            let services = descriptors::services().map(|name| ServiceResponse { name });
            let list = ListServiceResponse {
                service: services.collect(),
            };
            return Some(MessageResponse::ListServicesResponse(list));
        }
    };
    let files = FileDescriptorResponse {
        file_descriptor_proto: descriptors::encode_with_imports(file),
    };
    Some(MessageResponse::FileDescriptorResponse(files))
}
