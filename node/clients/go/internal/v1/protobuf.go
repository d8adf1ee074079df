package v1

import (
	"bytes"
	"encoding/binary"
	"errors"
	"time"
)

// ProtobufType is the media type of an encoded message.
const ProtobufType = "application/protobuf"

var errMalformed = errors.New("malformed protobuf message")

// UnmarshalProtobuf is several times faster than JSON. It is written by hand to keep the client free of dependencies.
func (r *GetRecordsResponse) UnmarshalProtobuf(data []byte) error {
	r.Records = r.Records[:0]
	return eachField(data, func(field, number uint64, content []byte) error {
		switch field {
		case 1:
			r.Records = append(r.Records, Record{Value: []byte{}})
			return eachField(content, r.Records[len(r.Records)-1].setField)
		case 2:
			r.Revision = number
		case 3:
			r.MemberUnhealthy = number != 0
		}
		return nil
	})
}

func (r *Record) setField(field, number uint64, content []byte) error {
	switch field {
	case 1:
		r.Key = string(content)
	case 2:
		// One value must not keep a whole batch alive.
		r.Value = bytes.Clone(content)
	case 3:
		r.Revision = number
	case 4:
		r.ExpiresMs = Time(time.UnixMilli(int64(number)))
	case 5:
		r.Holder = string(content)
	case 6:
		r.LeaseToken = number
	case 7:
		r.LeaseMs = Duration(time.Duration(number) * time.Millisecond)
	}
	return nil
}

// eachField knows the two wire types that the protocol uses.
func eachField(data []byte, visit func(field, number uint64, content []byte) error) error {
	const varint, lengthDelimited = 0, 2
	for len(data) > 0 {
		tag, tagBytes := binary.Uvarint(data)
		if tagBytes <= 0 {
			return errMalformed
		}
		number, numberBytes := binary.Uvarint(data[tagBytes:])
		if numberBytes <= 0 {
			return errMalformed
		}
		data = data[tagBytes+numberBytes:]
		var content []byte
		if tag&7 == lengthDelimited && number <= uint64(len(data)) {
			content, data = data[:number], data[number:]
		} else if tag&7 != varint {
			return errMalformed
		}
		if err := visit(tag>>3, number, content); err != nil {
			return err
		}
	}
	return nil
}
