//! Generates a `…Stub` trait for each public service, so that a fake node in a test implements only the calls that it needs.
//!
//! The service traits themselves get no defaults, or a real server could omit a call. tonic's `generate_default_stubs` would
//! also remove their associated stream types, which are part of the released API.

use prost_build::Service;
use quote::{format_ident, quote};

pub(crate) fn generate(service: &Service, server_module: &syn::Ident) -> String {
    let name = format_ident!("{}", service.name);
    let stub = format_ident!("{name}Stub");
    let (mut defaults, mut delegations) = (Vec::new(), Vec::new());
    for method in &service.methods {
        let [call, input, output] =
            [&method.name, &method.input_type, &method.output_type].map(|name| format_ident!("{name}"));
        let request = if method.client_streaming { quote!(tonic::Streaming<#input>) } else { quote!(#input) };
        let response = if method.server_streaming {
            let stream = format_ident!("{}Stream", method.proto_name);
            defaults.push(quote! {
                type #stream: tonic::codegen::tokio_stream::Stream<Item = Result<#output, tonic::Status>> + Send + 'static;
            });
            delegations.push(quote!(type #stream = <T as #stub>::#stream;));
            quote!(Self::#stream)
        } else {
            quote!(#output)
        };
        // This is the signature that `#[async_trait]` produces. Spelling it out avoids compiling two async blocks per call.
        let signature = quote! {
            fn #call<'a, 'future>(&'a self, _request: tonic::Request<#request>)
                -> std::pin::Pin<Box<dyn Future<Output = Result<tonic::Response<#response>, tonic::Status>> + Send + 'future>>
            where 'a: 'future, Self: 'future
        };
        let message = format!("this stub does not implement {}", method.proto_name);
        defaults.push(quote!(#signature { Box::pin(std::future::ready(Err(tonic::Status::unimplemented(#message)))) }));
        delegations.push(quote!(#signature { <T as #stub>::#call(self, _request) }));
    }
    let generated = quote! {
        #[doc(hidden)]
        pub trait #stub: Send + Sync + 'static { #(#defaults)* }
        #[doc(hidden)]
        #[diagnostic::do_not_recommend]
        impl<T: #stub> #server_module::#name for T { #(#delegations)* }
    };
    generated.to_string()
}
