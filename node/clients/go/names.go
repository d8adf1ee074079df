package taskstore

import (
	"regexp"
	"strconv"
	"strings"
	"time"

	v1 "taskstore.dev/go/internal/v1"
)

// The store takes a smaller Unix time for one in seconds.
const minTimeMs = 100_000_000_000

var (
	wordPattern = regexp.MustCompile(`\w+`)
	// A number that stands alone, unlike those in "1.5s".
	numberPattern = regexp.MustCompile(`([ (])([1-9]\d*)(?: ms)?([ ,)]|$)`)
)

// storeError returns the error for a rejected request, in the names and units of this package's options.
func storeError(reason, detail string) *Error {
	path, bound, _ := strings.Cut(detail, " ")
	field := path[strings.LastIndex(path, ".")+1:]
	if reason != "INVALID_FIELD" || v1.OptionName(field) == field {
		return &Error{Reason: reason, Detail: detail}
	}
	if strings.Contains(field, "_ms") && strings.HasPrefix(bound, "must") && !strings.Contains(bound, "Unix time") {
		bound = numberPattern.ReplaceAllStringFunc(bound, func(match string) string {
			parts := numberPattern.FindStringSubmatch(match)
			return parts[1] + formatMs(field, parts[2]) + parts[3]
		})
	}
	bound = strings.Replace(bound, "null restores", "Reset restores", 1)
	detail = wordPattern.ReplaceAllStringFunc(path+" "+bound, v1.OptionName)
	return &Error{Reason: reason, Detail: detail + " (API field " + field + ")"}
}

// formatMs formats a number in a message about a time or duration.
func formatMs(field, number string) string {
	ms, err := strconv.ParseInt(number, 10, 64)
	isTime := field == "not_before_ms" || field == "expires_ms"
	switch {
	case err != nil || isTime && ms < minTimeMs:
		return number
	case isTime:
		return time.UnixMilli(ms).UTC().Format(time.RFC3339)
	}
	return (time.Duration(ms) * time.Millisecond).String()
}
