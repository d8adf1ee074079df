package taskstore

import (
	"fmt"
	"testing"
)

func TestLargeIntegersInAnAnyKeepEveryDigit(t *testing.T) {
	for text, want := range map[string]string{
		"7":                        "float64",
		"-9007199254740991":        "float64",
		"0.1234567890123456":       "float64",
		"1e+30":                    "float64",
		"9007199254740992":         "json.Number",
		"-9007199254740993":        "json.Number",
		"123456789012345678901234": "json.Number",
		`"1234567890123456789"`:    "string",
	} {
		data, queue := []byte(`{"n":[`+text+`]}`), NewQueue[any, map[string]any]("q")
		var record struct{ N []any }
		ok(t, Record{Value: data}.Decode(&record))
		payload := try(queue.Decode(TaskInfo{RawPayload: data})).or(t).Payload
		result := try(queue.DecodeResult(TaskInfo{State: StateCompleted, RawResult: data})).or(t)
		for _, list := range []any{record.N, payload.(map[string]any)["n"], result["n"]} {
			number := list.([]any)[0]
			equal(t, fmt.Sprintf("%T", number), want)
			encoded, _, err := encode(number)
			equal(t, string(try(encoded, err).or(t)), text)
		}
	}
}
