//! A worker's error message. The failure group that it forms must select it again.

use state::query::Fingerprint;

pub fn seeds() -> Vec<Vec<u8>> {
    let errors = [
        "Post \"https://mail.example.com/v1?id=7\": dial tcp 10.0.0.7:443: connection refused",
        "Traceback (most recent call last):\n  File \"/app/mail.py\", line 3, in send\n    post()\nKeyError: 'é'",
        "AxiosError: status code 401\n    at async send (/tmp/a1b2/mail.js:3:9)\nCaused by: Error: `x`",
    ];
    errors.map(Vec::from).into()
}

pub fn run(input: &[u8]) -> Option<()> {
    let error = str::from_utf8(input).ok()?;
    let (fingerprint, pattern) = Fingerprint::of_error(error);
    assert_eq!(
        Fingerprint::parse(&fingerprint.to_string()),
        Some(fingerprint)
    );
    assert!(fingerprint.matches(error));
    assert!(pattern.len() < 300, "{pattern}");
    Some(())
}
