package raftlog

import "google.golang.org/protobuf/encoding/protowire"

// message holds the top-level fields of a protobuf message. The journal needs too few of them to justify generated code.
type message struct {
	numbers map[protowire.Number]uint64
	bytes   map[protowire.Number][][]byte
}

func parseMessage(data []byte) (message, error) {
	m := message{map[protowire.Number]uint64{}, map[protowire.Number][][]byte{}}
	for len(data) > 0 {
		field, kind, length := protowire.ConsumeField(data)
		if length < 0 {
			return m, protowire.ParseError(length)
		}
		_, _, tagLength := protowire.ConsumeTag(data)
		switch kind {
		case protowire.VarintType:
			m.numbers[field], _ = protowire.ConsumeVarint(data[tagLength:])
		case protowire.BytesType:
			content, _ := protowire.ConsumeBytes(data[tagLength:])
			m.bytes[field] = append(m.bytes[field], content)
		}
		data = data[length:]
	}
	return m, nil
}

// last returns the value of a bytes or message field, or nil if it is absent.
func (m message) last(field protowire.Number) []byte {
	if values := m.bytes[field]; len(values) > 0 {
		return values[len(values)-1]
	}
	return nil
}
