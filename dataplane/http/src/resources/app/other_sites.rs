//! Requests from the pages of other sites, which an application admits in its settings or with a response header.

use super::Visit;
use crate::endpoints::routing::Route;
use crate::endpoints::table::Table;
use axum::http::{HeaderValue, Method, StatusCode, header};
use axum::response::{IntoResponse, Response};

/// Why a request of another site may run.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Admission {
    Settings,
    /// The endpoint is public and only reads. Its response is withheld unless it names the site.
    Response,
}

/// Whether the settings of the route's application admit other sites.
pub(super) fn is_shared(table: &Table, route: &Route<'_>) -> bool {
    let application = match route {
        Route::Endpoint(found) => found.endpoint.application.as_ref(),
        Route::File(file) => Some(&file.application),
        Route::Refused(..) | Route::NotFound => None,
    };
    application.and_then(|name| table.applications.get(name)).is_some_and(|it| !it.settings.cors_origins.is_empty())
}

impl Visit {
    /// The method that a preflight request announces.
    pub(super) fn announced_method(&self) -> Option<&HeaderValue> {
        self.context
            .headers
            .get(header::ACCESS_CONTROL_REQUEST_METHOD)
            .filter(|_| self.context.method == Method::OPTIONS)
    }

    pub(super) async fn admission(&mut self, table: &Table, route: &Route<'_>) -> Option<Admission> {
        let origin = self.context.headers.get(header::ORIGIN)?;
        let (application, call) = match route {
            Route::Endpoint(found) => (found.endpoint.application.as_ref(), found.endpoint.call.clone()),
            Route::File(file) => {
                (Some(&file.application), table.applications[&file.application].static_call(&file.application).into())
            }
            Route::Refused(..) | Route::NotFound => return None,
        };
        let origins = application.map_or(&[][..], |name| &table.applications[name].settings.cors_origins);
        if origins.iter().any(|listed| listed != "*" && origin == listed) {
            return Some(Admission::Settings);
        }
        let may_share = matches!(route, Route::Endpoint(found) if table.units[&found.endpoint.source].may_share
            && found.endpoint.definition.as_ref().is_ok_and(|definition| !definition.is_updating));
        let admission = match origins.iter().any(|listed| listed == "*") {
            true => Admission::Settings,
            false => may_share.then_some(Admission::Response)?,
        };
        call.is_public.then_some(())?;
        // An unknown site must not act with what the browser adds by itself: cookies, passwords and certificates.
        self.context.headers.remove(header::COOKIE);
        let identity = self.context.services.for_endpoint(&call).authenticate().await.ok()?;
        identity.user.is_empty().then_some(admission)
    }

    pub(super) fn preflight_response(&self) -> Option<Response> {
        let mut response = (StatusCode::NO_CONTENT, [(header::ACCESS_CONTROL_MAX_AGE, "600")]).into_response();
        let headers = response.headers_mut();
        headers.insert(header::ACCESS_CONTROL_ALLOW_METHODS, self.announced_method()?.clone());
        headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, self.context.headers.get(header::ORIGIN)?.clone());
        headers.insert(header::ACCESS_CONTROL_ALLOW_HEADERS, HeaderValue::from_static("*, Authorization"));
        Some(response)
    }

    /// The response as the other site may read it. `None`: it may not.
    pub(super) fn shared(&self, mut response: Response) -> Option<Response> {
        let origin = self.context.headers.get(header::ORIGIN)?;
        let headers = response.headers_mut();
        if self.admission? == Admission::Settings {
            headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin.clone());
            headers.entry(header::ACCESS_CONTROL_EXPOSE_HEADERS).or_insert(HeaderValue::from_static("*"));
        }
        headers.get(header::ACCESS_CONTROL_ALLOW_ORIGIN).filter(|allowed| *allowed == "*" || *allowed == origin)?;
        headers.remove(header::ACCESS_CONTROL_ALLOW_CREDENTIALS);
        // A form of that site could otherwise replace the visitor's session.
        headers.remove(header::SET_COOKIE);
        headers.append(header::VARY, HeaderValue::from_static("Origin"));
        Some(response)
    }
}
