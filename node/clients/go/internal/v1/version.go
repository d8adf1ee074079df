package v1

// Every request names the version of the API, so that a store with other field names rejects it before it acts.
const (
	VersionParameter = "api_version"
	VersionQuery     = VersionParameter + "=2"
)
