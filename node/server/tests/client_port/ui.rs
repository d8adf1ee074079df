//! Tests how the web UI is served, and the origin check. `cargo verify ui` tests the UI itself in a browser.

use axum::body::Body;
use http::{HeaderMap, Method, Request};
use http_body_util::BodyExt;
use tower::ServiceExt;

use crate::fixture::*;

const BROWSER: (&str, &str) = ("accept", "text/html,application/xhtml+xml,*/*;q=0.8");

async fn get(method: Method, path: &str, header: (&str, &str)) -> (u16, HeaderMap, String) {
    let request = Request::builder().method(method).uri(path);
    let request = request.header(header.0, header.1).body(Body::empty());
    let port = Port::succeeding();
    let response = port.router().oneshot(request.unwrap()).await.unwrap();
    let (parts, body) = response.into_parts();
    let body = body.collect().await.unwrap().to_bytes();
    let text = String::from_utf8(body.to_vec()).unwrap();
    (parts.status.as_u16(), parts.headers, text)
}

#[tokio::test]
async fn only_a_browser_is_redirected_from_the_root_to_the_ui() {
    let (status, headers, _) = get(Method::GET, "/", BROWSER).await;
    assert_eq!(
        (status, &headers["location"]),
        (302, &"ui/".parse().unwrap())
    );
    let (status, headers, text) = get(Method::GET, "/", ("accept", "*/*")).await;
    assert_eq!((status, text.contains("PATH_NOT_FOUND")), (404, true));
    assert_eq!(headers["content-type"], "application/problem+json");
}

#[tokio::test]
async fn the_ui_may_load_only_its_own_files() {
    let (status, headers, page) = get(Method::GET, "/ui/", BROWSER).await;
    assert_eq!(status, 200);
    let policy = headers["content-security-policy"].to_str().unwrap();
    assert!(policy.starts_with("default-src 'none';") && !policy.contains("unsafe"));
    for file in ["style.css", "script.js"] {
        assert!(page.contains(&format!("\"{file}\"")), "{file}");
        let (status, headers, _) = get(Method::GET, &format!("/ui/{file}"), BROWSER).await;
        assert_eq!(status, 200);
        assert_eq!(headers["x-content-type-options"], "nosniff");
    }
    let (status, ..) = get(Method::GET, "/ui/other.js", BROWSER).await;
    assert_eq!(status, 404);
    let (status, headers, _) = get(Method::POST, "/ui/", BROWSER).await;
    assert_eq!(
        (status, &headers["allow"]),
        (405, &"GET, HEAD".parse().unwrap())
    );
}

/// A browser sends its client certificate whichever site triggers the request.
#[tokio::test]
async fn cross_site_writes_are_rejected() {
    let port = Port::succeeding();
    for (site, expected) in [
        ("cross-site", 403),
        ("same-site", 403),
        ("same-origin", 201),
    ] {
        let request = Request::post(TASKS).header("sec-fetch-site", site);
        let request = request
            .header("content-type", "text/plain")
            .body("{}".into());
        let (status, _, response) = port.send(request.unwrap()).await;
        assert_eq!(status, expected, "{site}: {response}");
        assert_eq!(port.seen().is_some(), expected == 201);
    }
}

/// Over plain HTTP, browsers send `Sec-Fetch-Site` only to `localhost`.
#[tokio::test]
async fn over_plain_http_other_sites_can_neither_read_nor_write() {
    let port = Port::succeeding();
    let send = async |method: &Method, host: &str, headers: &[(&str, &str)]| {
        let mut request = Request::builder().method(method).uri(TASKS);
        request = request.header("host", host);
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let (status, _, response) = port.send(request.body("{}".into()).unwrap()).await;
        assert_eq!(port.seen().is_some(), status.is_success(), "{response}");
        (status.as_u16(), response)
    };
    let (get, post) = (&Method::GET, &Method::POST);
    let languages = ("accept-language", "de");
    let from = |origin| [("origin", origin), languages];
    for (method, host, headers, expected) in [
        (
            post,
            "192.168.1.5:7400",
            &from("http://192.168.1.5:7400")[..],
            201,
        ),
        (post, "192.168.1.5:7400", &from("http://evil.example"), 403),
        (
            post,
            "192.168.1.5:7400",
            &from("http://192.168.1.5:8080"),
            403,
        ),
        (post, "192.168.1.5:7400", &from("null"), 403),
        (post, "box:7400", &from("http://box:7400"), 201),
        // DNS rebinding.
        (
            post,
            "evil.example:7400",
            &from("http://evil.example:7400"),
            403,
        ),
        (get, "evil.example:7400", &[languages], 403),
        (get, "tasks.example.com:7400", &[languages], 200),
        // Other clients may use any hostname.
        (post, "store.example:7400", &[], 201),
        (get, "store.example:7400", &[("accept", "*/*")], 200),
        (
            get,
            "store.example:7400",
            &[("accept-language", "*"), ("sec-fetch-mode", "cors")],
            200,
        ),
    ] {
        let (status, response) = send(method, host, headers).await;
        assert_eq!(status, expected, "{method} {host} {headers:?}: {response}");
    }
    let (_, response) = send(get, "tasks.example.org", &[languages]).await;
    let detail = response["detail"].as_str().unwrap();
    assert!(detail.contains("--host tasks.example.org"), "{detail}");
}
