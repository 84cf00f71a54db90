//! The `rest:response` element, with which a result sets the status, the headers and the serialization of a response.

use crate::context::{OUTPUT_NAMESPACE, REST_NAMESPACE};
use crate::functions::parsing::{attribute, elements, of_element_over};
use crate::functions::uri::encode_iri;
use crate::limits::RESPONSE_HEADERS_BYTES_MAX;
use crate::web::{HTTP_NAMESPACE, INVALID_RESPONSE, is_own_response};
use phoenixmldb_xdm::error::{Result, fail, quoted};
use phoenixmldb_xdm::serialize::{Method, Parameters};
use phoenixmldb_xdm::{Item, Node, NodeKind};

/// The kind of the result item that carries a [`ResponseHead`].
pub const RESPONSE_KIND: &str = "response";

/// The status and the headers of a response. No text in it contains a control character.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ResponseHead {
    /// `None` leaves the choice to the host.
    pub status: Option<u16>,
    /// The serialization method, if the element changes it.
    pub method: Option<String>,
    /// The serialization parameter `media-type`, if the element changes it.
    pub media_type: Option<String>,
    /// With names in lower case.
    pub headers: Vec<(String, String)>,
}

/// Whether a result must be a single JSON value. A media type such as `application/x-ndjson` allows several.
#[must_use]
pub fn is_json_document(method: &str, media_type: Option<&str>) -> bool {
    let essence = media_type.and_then(|text| text.split(';').next()).map(|text| text.trim().to_ascii_lowercase());
    method == Method::Json.name() && essence.is_none_or(|it| it.ends_with("/json") || it.ends_with("+json"))
}

fn is_named(node: &Node, namespace: &str, local: &str) -> bool {
    node.kind() == NodeKind::Element && node.name().is_some_and(|name| name.uri == namespace && name.local == local)
}

fn unexpected(child: &Node, parent: &str) -> Box<phoenixmldb_xdm::Error> {
    let name = child.name().map(phoenixmldb_xdm::QName::lexical).unwrap_or_default();
    fail(INVALID_RESPONSE, format!("{parent} cannot contain the element {name}"))
}

/// A line break in a value would begin another header (RFC 9110, section 5.5).
fn without_controls(value: &str) -> String {
    value.replace(char::is_control, " ").trim().to_owned()
}

fn header(element: &Node) -> Result<(String, String)> {
    let (Some(name), Some(value)) = (attribute(element, "name"), attribute(element, "value")) else {
        return Err(fail(INVALID_RESPONSE, "http:header requires the attributes name and value"));
    };
    let is_token = |character: char| character.is_ascii_alphanumeric() || "!#$%&'*+-.^_`|~".contains(character);
    if name.is_empty() || !name.chars().all(is_token) {
        return Err(fail(INVALID_RESPONSE, format!("{} is not a valid header name", quoted(&name))));
    }
    let name = name.as_str().to_ascii_lowercase();
    let is_uri = matches!(name.as_str(), "location" | "content-location");
    Ok((name, if is_uri { encode_iri(value.trim()) } else { without_controls(&value) }))
}

impl ResponseHead {
    /// Reads the first item of a result, and applies its serialization parameters. `None`: it is part of the body.
    pub fn of(item: &Item, parameters: &mut Parameters) -> Result<Option<Self>> {
        let Some(node) = item.as_node().filter(|node| is_own_response(node)) else { return Ok(None) };
        let element = if node.kind() == NodeKind::Document { elements(node).pop() } else { Some(node.clone()) };
        let Some(element) = element.filter(|it| is_named(it, REST_NAMESPACE, "response")) else { return Ok(None) };
        let mut head = Self::default();
        for child in elements(&element) {
            if is_named(&child, HTTP_NAMESPACE, "response") {
                head.read_http(&child)?;
            } else if is_named(&child, OUTPUT_NAMESPACE, "serialization-parameters") {
                let changed = of_element_over(parameters.clone(), &child)?;
                head.method = (changed.method != parameters.method).then(|| changed.method.name().to_owned());
                let media_type = changed.media_type.as_deref().filter(|_| changed.media_type != parameters.media_type);
                head.media_type = media_type.map(without_controls);
                *parameters = changed;
            } else {
                return Err(unexpected(&child, "rest:response"));
            }
        }
        if head.to_text().len() > RESPONSE_HEADERS_BYTES_MAX {
            let message = format!("the headers of the response exceed {RESPONSE_HEADERS_BYTES_MAX} bytes");
            return Err(fail(INVALID_RESPONSE, message));
        }
        Ok(Some(head))
    }

    /// The first value of a header, whose name is given in lower case.
    #[must_use]
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(known, _)| known == name).map(|(_, value)| value.as_str())
    }

    fn read_http(&mut self, element: &Node) -> Result<()> {
        if let Some(text) = attribute(element, "status") {
            let status = text.trim().parse().ok().filter(|status| (200..600).contains(status));
            let invalid = || fail(INVALID_RESPONSE, format!("the status {} is not from 200 to 599", quoted(&text)));
            self.status = Some(status.ok_or_else(invalid)?);
        }
        for child in elements(element) {
            if !is_named(&child, HTTP_NAMESPACE, "header") {
                return Err(unexpected(&child, "http:response"));
            }
            self.headers.push(header(&child)?);
        }
        Ok(())
    }

    /// The text of the result item: a line each for the status, the method, the media type and every header.
    #[must_use]
    pub fn to_text(&self) -> String {
        let settings = [self.status.map(|status| status.to_string()), self.method.clone(), self.media_type.clone()];
        let headers = self.headers.iter().map(|(name, value)| format!("{name}:{value}"));
        settings.into_iter().map(Option::unwrap_or_default).chain(headers).collect::<Vec<_>>().join("\n")
    }

    /// The inverse of [`Self::to_text`].
    #[must_use]
    pub fn from_text(text: &str) -> Self {
        let mut lines = text.split('\n');
        let mut setting = || lines.next().filter(|line| !line.is_empty()).map(str::to_owned);
        let status = setting().and_then(|status| status.parse().ok());
        let method = setting();
        let media_type = setting();
        let headers = lines.filter_map(|line| line.split_once(':'));
        let headers = headers.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        Self { status, method, media_type, headers }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{DynamicContext, NoResolver, Options, Query};
    use phoenixmldb_xdm::atomic::Moment;
    use std::sync::Arc;

    /// The head as text with `|` between its lines, or the error code.
    fn head(query: &str) -> String {
        let context = DynamicContext::new(Moment::DEFAULT, Arc::new(NoResolver));
        let result = Query::compile(query, &Options::default(), &NoResolver).and_then(|query| query.run(&context));
        match result.and_then(|items| ResponseHead::of(&items.first().unwrap(), &mut Parameters::default())) {
            Ok(Some(head)) => {
                assert_eq!(ResponseHead::from_text(&head.to_text()), head);
                head.to_text().replace('\n', "|")
            }
            Ok(None) => "body".to_owned(),
            Err(error) => error.code.local.to_string(),
        }
    }

    fn within(content: &str) -> String {
        head(&format!("<rest:response>{content}</rest:response>"))
    }

    #[test]
    fn a_response_sets_status_headers_and_serialization() {
        let http = "<http:response status='201' message='x'><http:header name='X-A' value='b:c'/></http:response>";
        assert_eq!(within(http), "201|||x-a:b:c");
        assert_eq!(head("document { <rest:response/> }"), "||");
        assert_eq!(head("<response/>"), "body");
        let built = "web:response-header(map { 'method': 'json', 'media-type': 'a/b' }, map { 'X': (1, 2) }, map { 'status': 202 })";
        assert_eq!(head(built), "202|json|a/b|x:1|x:2");
    }

    #[test]
    fn users_text_cannot_add_a_header() {
        assert_eq!(
            head("web:response-header(map {}, map { 'X': 'a&#13;&#10;Set-Cookie: b' })"),
            "|||x:a  Set-Cookie: b"
        );
        assert_eq!(head("web:redirect('/a b&#10;/ä\\')"), "303|||location:/a%20b%0A/%C3%A4%5C");
        assert_eq!(
            head("web:redirect('/s?a=1', map { 'q': 'x&amp;y=#' }, 'n 1')"),
            "303|||location:/s?a=1&q=x%26y%3D%23#n%201"
        );
        let cookie =
            "web:response-header(map {}, map { 'Set-Cookie': web:cookie('n', 'a; Domain=b', map { 'max-age': 5 }) })";
        assert_eq!(head(cookie), "|||set-cookie:n=a%3B%20Domain%3Db; Path=/; Max-Age=5; SameSite=Lax; HttpOnly");
        assert_eq!(head("web:cookie('n', '', map { 'path': '/; Domain=b' })"), INVALID_RESPONSE);
        assert_eq!(head("web:cookie('n=1; x', '')"), INVALID_RESPONSE);
    }

    #[test]
    fn cookie_options_are_written_as_browsers_read_them() {
        let cookie = |options: &str| {
            head(&format!("web:response-header((), map {{ 'c': web:cookie('n', '', map {{ {options} }}) }})"))
        };
        let honored = cookie("'secure': 'yes', 'http-only': 0, 'max-age': 30 * 86400e0");
        assert_eq!(honored, "|||c:n=; Path=/; Max-Age=2592000; SameSite=Lax; Secure");
        let unknown = cookie("'secure': 'always', 'max-age': 'NaN', 'same-site': true()");
        assert_eq!(unknown, "|||c:n=; Path=/; Max-Age=NaN; SameSite=true; HttpOnly");
    }

    #[test]
    fn a_response_that_cannot_be_sent_is_an_error() {
        for content in [
            "<http:response status='101'/>",
            "<http:response status='ok'/>",
            "<http:response><http:header name='a b' value=''/></http:response>",
            "<http:response><http:header name='a'/></http:response>",
            "<http:response><header name='a' value=''/></http:response>",
            "<http:response><http:header name='a' value='{1 to 20000}'/></http:response>",
            "<rest:forward>/a</rest:forward>",
        ] {
            assert_eq!(within(content), INVALID_RESPONSE, "{content}");
        }
        assert_eq!(head("web:error(404, 'gone')"), "HTTP404");
        assert_eq!(head("request:method()"), "XPDY0002");
    }

    #[test]
    fn only_a_response_that_code_has_constructed_takes_effect() {
        let data = "declare variable $d := parse-xml(serialize(web:redirect('/data')));";
        for copy in [
            "$d",
            "dbxml:xinclude($d)",
            "document { $d }",
            "document { <rest:response/>, $d/* }",
            "document { $d, <rest:response/> }/*[1]",
            "<rest:response>{ $d }</rest:response>/*",
            "element { node-name($d/*) } { $d/*/* }",
            "copy $c := $d modify () return $c",
        ] {
            assert_eq!(head(&format!("{data} {copy}")), "body", "{copy}");
        }
        for own in [
            "document { web:redirect('/a') }",
            "document { document { web:redirect('/a') } }/*",
            "copy $c := web:redirect('/b') modify replace value of node $c//@value with '/a' return $c",
            "element { 'rest:response' } { web:redirect('/a')/* }",
            "element { QName('http://exquery.org/ns/restxq', 'response') } { web:redirect('/a')/* }",
            "declare variable $n := xs:QName('rest:response'); element { $n } { web:redirect('/a')/* }",
        ] {
            assert_eq!(head(own), "303|||location:/a", "{own}");
        }
    }

    #[test]
    fn a_stylesheet_can_construct_a_response_but_not_copy_one_from_data() {
        let own = "web:redirect('/a')";
        let data = "parse-xml(serialize(web:redirect('/a')))/*";
        let redirect = "303|||location:/a";
        for (source, content, expected) in [
            (data, "<rest:response><xsl:copy-of select='*'/></rest:response>", redirect),
            (data, "<xsl:element name='rest:response'><xsl:copy-of select='*'/></xsl:element>", redirect),
            (data, "<xsl:variable name='v'><rest:response/></xsl:variable><xsl:copy-of select='$v'/>", "||"),
            (own, "<xsl:copy-of select='.'/>", redirect),
            (own, "<xsl:copy><xsl:copy-of select='*'/></xsl:copy>", redirect),
            (data, "<xsl:copy-of select='.'/>", "body"),
            (data, "<xsl:copy><rest:response/></xsl:copy>", "body"),
            (data, "<xsl:element name='{{name()}}'/>", "body"),
            (data, "<xsl:document><rest:response/><xsl:copy-of select='.'/></xsl:document>", "body"),
            (data, "<xsl:document><rest:response/><xsl:copy/></xsl:document>", "body"),
        ] {
            for delivery in ["document", "raw"] {
                let query = format!(
                    "transform(map {{ 'source-node': {source}, 'delivery-format': '{delivery}', 'stylesheet-node':
                     <xsl:stylesheet version='3.0' xmlns:xsl='http://www.w3.org/1999/XSL/Transform'
                       xmlns:rest='{REST_NAMESPACE}'><xsl:template match='*'>{content}</xsl:template></xsl:stylesheet>
                     }})?output"
                );
                assert_eq!(head(&query), expected, "{delivery}: {content}");
            }
        }
    }
}
