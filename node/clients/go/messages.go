package taskstore

// The JSON of requests and responses. Payloads and results have their own encoding, in codec.go.

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"strconv"
	"strings"
)

// marshalMessage rejects text that is not valid UTF-8, because repairing it could make two ids or keys the same.
func marshalMessage(message any) ([]byte, error) {
	data, err := json.Marshal(message)
	if invalid, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
		return nil, errorf("INVALID_FIELD", "%s must be valid UTF-8", fieldPath(invalid.JSONPointer))
	}
	return data, err
}

// fieldPath turns /effects/0/put/key into effects.put.key.
func fieldPath(pointer jsontext.Pointer) string {
	var names []string
	for token := range pointer.Tokens() {
		if _, err := strconv.Atoi(token); err != nil {
			names = append(names, token)
		}
	}
	return strings.Join(names, ".")
}

// unmarshalMessage is lenient, because a response repeats a JSON payload as its producer wrote it.
func unmarshalMessage(data []byte, message any) error {
	return json.Unmarshal(data, message, jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
}
