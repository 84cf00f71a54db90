//! Routes the unary calls of tonic's generated clients and servers through `src/unary.rs`. Signatures do not change.

use prost_build::{Method, Service, ServiceGenerator};
use quote::{ToTokens, format_ident};
use std::collections::BTreeSet;
use syn::visit_mut::{self, VisitMut};
use syn::{Arm, ImplItemFn, parse_quote};

pub(crate) struct Generator {
    tonic: Box<dyn ServiceGenerator>,
    /// The Protobuf names of the messages that already implement `UnaryMessage`.
    messages: BTreeSet<String>,
}

impl Generator {
    pub(crate) fn new() -> Self {
        Self { tonic: tonic_prost_build::configure().service_generator(), messages: BTreeSet::new() }
    }
}

impl ServiceGenerator for Generator {
    fn generate(&mut self, service: Service, output: &mut String) {
        let mut generated = String::new();
        self.tonic.generate(service.clone(), &mut generated);
        let mut file = syn::parse_file(&generated).expect("tonic generates Rust");
        let mut rewriter = Rewriter { service: &service, rewritten: 0 };
        rewriter.visit_file_mut(&mut file);
        let expected = 2 * unary_methods(&service).count();
        assert_eq!(rewriter.rewritten, expected, "tonic's generated code has changed; adapt {}", file!());
        output.push_str(&file.to_token_stream().to_string());
        if service.package != "phoenixmldb.internal.v1" {
            let Some(syn::Item::Mod(server)) = file.items.last() else { panic!("tonic generates the server last") };
            output.push_str(&crate::stubs::generate(&service, &server.ident));
        }

        for method in unary_methods(&service) {
            for (name, rust_type) in
                [(&method.input_proto_type, &method.input_type), (&method.output_proto_type, &method.output_type)]
            {
                if self.messages.insert(name.clone()) {
                    output.push_str(&format!("\ncrate::unary::unary_message!({rust_type});\n"));
                }
            }
        }
    }
}

fn unary_methods(service: &Service) -> impl Iterator<Item = &Method> {
    service.methods.iter().filter(|method| !method.client_streaming && !method.server_streaming)
}

struct Rewriter<'a> {
    service: &'a Service,
    rewritten: usize,
}

impl Rewriter<'_> {
    fn path(&self, method: &Method) -> String {
        format!("/{}.{}/{}", self.service.package, self.service.proto_name, method.proto_name)
    }
}

impl VisitMut for Rewriter<'_> {
    /// Replaces the body of a client's method.
    fn visit_impl_item_fn_mut(&mut self, function: &mut ImplItemFn) {
        let is_named = |method: &&Method| function.sig.asyncness.is_some() && function.sig.ident == method.name;
        let Some(method) = unary_methods(self.service).find(is_named) else {
            return visit_mut::visit_impl_item_fn_mut(self, function);
        };
        let path = self.path(method);
        function.block = parse_quote!({
            let request = crate::unary::erase_request(request.into_request());
            crate::unary::decode_response(crate::unary::call(&mut self.inner, #path, request).await)
        });
        self.rewritten += 1;
    }

    /// Replaces a branch of a server's dispatch on the request's path.
    fn visit_arm_mut(&mut self, arm: &mut Arm) {
        let pattern = arm.pat.to_token_stream().to_string();
        let is_matched = |method: &&Method| pattern.trim_matches('"') == self.path(method);
        let Some(method) = unary_methods(self.service).find(is_matched) else { return };
        let name = format_ident!("{}", method.name);
        *arm.body = parse_quote!({
            let options = crate::unary::ServerOptions {
                accept_compression: self.accept_compression_encodings,
                send_compression: self.send_compression_encodings,
                request_bytes_max: self.max_decoding_message_size,
                response_bytes_max: self.max_encoding_message_size,
            };
            crate::unary::serve(options, Arc::clone(&self.inner), req, |service, request| {
                Box::pin(async move {
                    let response = T::#name(&service, crate::unary::decode_request(request)?);
                    crate::unary::erase_response(response.await)
                })
            })
        });
        self.rewritten += 1;
    }
}
