package taskstore

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"reflect"
	"strings"
	"time"
	"unicode/utf8"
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
	return json.Unmarshal(data, target)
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

// checkUTF8 rejects a request with text that encoding/json would alter, which could make two ids or keys the same.
func checkUTF8(request any) error {
	if field := invalidText(reflect.ValueOf(request)); field != nil {
		return errorf("INVALID_FIELD", "%s must be valid UTF-8", strings.Join(field, "."))
	}
	return nil
}

// invalidText returns the path to the first string that is not valid UTF-8, or nil.
func invalidText(v reflect.Value) []string {
	switch v.Kind() {
	case reflect.String:
		if !utf8.ValidString(v.String()) {
			return []string{}
		}
	case reflect.Pointer:
		return invalidText(v.Elem())
	case reflect.Slice:
		if v.Type().Elem().Kind() == reflect.Uint8 {
			return nil
		}
		for i := range v.Len() {
			if path := invalidText(v.Index(i)); path != nil {
				return path
			}
		}
	case reflect.Struct:
		for i := range v.NumField() {
			// Unexported fields are not sent.
			if !v.Field(i).CanInterface() {
				continue
			}
			if path := invalidText(v.Field(i)); path != nil {
				if name, _, _ := strings.Cut(v.Type().Field(i).Tag.Get("json"), ","); name != "" {
					path = append([]string{name}, path...)
				}
				return path
			}
		}
	}
	return nil
}

// truncate returns valid UTF-8 of at most limit bytes.
func truncate(text string, limit int) string {
	text = strings.ToValidUTF8(text, "\uFFFD")
	return strings.ToValidUTF8(text[:min(len(text), limit)], "")
}

// newID returns a UUIDv7. The store rejects one older than a day, as it may no longer deduplicate it.
func newID() string {
	var id [16]byte
	binary.BigEndian.PutUint64(id[:], uint64(time.Now().UnixMilli())<<16)
	rand.Read(id[6:])
	return formatUUID(id, 7)
}

// newRandomID returns a UUIDv4, which the store accepts at any age.
func newRandomID() string {
	var id [16]byte
	rand.Read(id[:])
	return formatUUID(id, 4)
}

func formatUUID(id [16]byte, version byte) string {
	id[6] = id[6]&0x0f | version<<4
	id[8] = id[8]&0x3f | 0x80 // variant
	text := hex.EncodeToString(id[:])
	return text[:8] + "-" + text[8:12] + "-" + text[12:16] + "-" + text[16:20] + "-" + text[20:]
}
