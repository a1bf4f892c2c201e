package etcd

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// largeJSON is the size in bytes from which a message is converted to JSON in parts. A response
// can have all values of the store, and the node has no room for a copy of them.
const largeJSON = 64 << 10

// writeJSON writes m as etcd's gateway does. An error of w is reported by its Flush.
func writeJSON(w *bufio.Writer, m proto.Message) error {
	if proto.Size(m) < largeJSON {
		b, err := marshalJSON(m)
		w.Write(b)
		return err
	}
	large := m.ProtoReflect()
	fields := large.Descriptor().Fields()
	separator := "{"
	for i := range fields.Len() {
		if !large.Has(fields.Get(i)) {
			continue
		}
		w.WriteString(separator)
		separator = ","
		if err := writeMember(w, large, fields.Get(i)); err != nil {
			return err
		}
	}
	return w.WriteByte('}')
}

// writeMember writes a field of m, which must be set.
func writeMember(w *bufio.Writer, m protoreflect.Message, field protoreflect.FieldDescriptor) error {
	v := m.Get(field)
	if field.Kind() == protoreflect.BytesKind && !field.IsList() {
		w.WriteString(`"` + field.TextName() + `":"`)
		text := base64.NewEncoder(base64.StdEncoding, w)
		_, err := text.Write(v.Bytes())
		return errors.Join(err, text.Close(), w.WriteByte('"'))
	}
	if field.Message() == nil {
		alone := m.New()
		alone.Set(field, v)
		b, err := marshalJSON(alone.Interface())
		if err == nil {
			_, err = w.Write(b[1 : len(b)-1]) // without the braces
		}
		return err
	}
	w.WriteString(`"` + field.TextName() + `":`)
	if !field.IsList() {
		return writeJSON(w, v.Message().Interface())
	}
	separator := "["
	for i := range v.List().Len() {
		if _, err := w.WriteString(separator); err != nil {
			return err
		}
		separator = ","
		if err := writeJSON(w, v.List().Get(i).Message().Interface()); err != nil {
			return err
		}
	}
	return w.WriteByte(']')
}

// marshalJSON encodes m without protojson's random spaces, because clients search the text.
func marshalJSON(m proto.Message) ([]byte, error) {
	b, err := protojson.MarshalOptions{UseProtoNames: true}.Marshal(m)
	if err != nil {
		return nil, err
	}
	var compact bytes.Buffer
	err = json.Compact(&compact, b)
	return compact.Bytes(), err
}
