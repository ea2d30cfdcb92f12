package event

import (
	"encoding/json"
	"strings"
)

// HostList is a list of host names that, unlike a slice, leaves a struct comparable. In JSON it is an array.
type HostList string

const hostSeparator = "\n"

// NewHostList makes a list of names.
func NewHostList(names ...string) HostList { return HostList(strings.Join(names, hostSeparator)) }

// Names returns the names in their order.
func (l HostList) Names() []string {
	if l == "" {
		return nil
	}
	return strings.Split(string(l), hostSeparator)
}

// MarshalJSON writes an array.
func (l HostList) MarshalJSON() ([]byte, error) { return json.Marshal(l.Names()) }

// UnmarshalJSON reads an array.
func (l *HostList) UnmarshalJSON(text []byte) error {
	var names []string
	err := json.Unmarshal(text, &names)
	*l = NewHostList(names...)
	return err
}
