package taskstore

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"math"
	"reflect"
	"strconv"
	"strings"
	"uuid"
)

const jsonType = "application/json"

// encode returns a []byte unchanged, nil and struct{} as nothing, and any other value as JSON.
func encode(value any) (data []byte, contentType string, err error) {
	switch value := value.(type) {
	case []byte:
		return value, "", nil
	case nil, struct{}:
		return nil, jsonType, nil
	}
	var buffer bytes.Buffer
	encoder := json.NewEncoder(&buffer)
	encoder.SetEscapeHTML(false)
	err = encoder.Encode(value)
	return bytes.TrimSuffix(buffer.Bytes(), []byte("\n")), jsonType, err
}

// decode reverses encode. Empty data leaves the target unchanged.
func decode(data []byte, target any) error {
	switch target := target.(type) {
	case *[]byte:
		*target = data
		return nil
	case *struct{}:
		return nil
	}
	if len(data) == 0 {
		return nil
	}
	if hasLongNumber(data) {
		return jsonv2.Unmarshal(data, target, json.DefaultOptionsV1(), exactIntegers)
	}
	return json.Unmarshal(data, target)
}

// exactIntegers decodes an integer into an any as a json.Number, if it is too large for a float64 to tell it from its
// neighbours.
var exactIntegers = jsonv2.WithUnmarshalers(jsonv2.UnmarshalFromFunc(func(in *jsontext.Decoder, target *any) error {
	if in.PeekKind() != jsontext.KindNumber {
		return errors.ErrUnsupported
	}
	text, err := in.ReadValue()
	if err != nil {
		return err
	}
	number, err := strconv.ParseFloat(string(text), 64)
	if math.Abs(number) >= 1<<53 && !bytes.ContainsAny(text, ".eE") {
		*target = json.Number(text)
		return nil
	}
	*target = number
	return err
}))

// hasLongNumber reports whether the data has as many digits in a row as 2⁵³. Other data is decoded faster.
func hasLongNumber(data []byte) bool {
	digits := 0
	for _, c := range data {
		if digits++; c < '0' || c > '9' {
			digits = 0
		} else if digits == len("9007199254740992") {
			return true
		}
	}
	return false
}

// canBeEmpty reports whether no data is a valid T: nil, or a value without content.
func canBeEmpty[T any]() bool {
	t := reflect.TypeFor[T]()
	switch t.Kind() {
	case reflect.Pointer, reflect.Map, reflect.Slice, reflect.Interface:
		return true
	default:
		return t.Size() == 0
	}
}

// truncate returns valid UTF-8 of at most limit bytes.
func truncate(text string, limit int) string {
	text = strings.ToValidUTF8(text, "\uFFFD")
	return strings.ToValidUTF8(text[:min(len(text), limit)], "")
}

// newID returns a UUIDv7. The store rejects one older than a day, as it may no longer deduplicate it.
func newID() string { return uuid.NewV7().String() }

// newRandomID returns a UUIDv4, which the store accepts at any age.
func newRandomID() string { return uuid.NewV4().String() }
