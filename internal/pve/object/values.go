// Package object describes the objects of Proxmox VE's API as values: what a task wants, what the cluster has, how the
// two differ, and the task that declares what the cluster has. It makes no calls.
package object

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/pve/config"
)

// Values are the fields of an object by their names in the API. Booleans are 1 and 0, the elements of an array are
// lines, and a nested object is a property string.
type Values map[string]string

// UnmarshalJSON reads an object of the API, which writes one field now as a number and now as a string.
func (v *Values) UnmarshalJSON(data []byte) error {
	var fields map[string]any
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	if err := decoder.Decode(&fields); err != nil {
		return err
	}
	if fields != nil {
		*v = valuesOf(fields)
	}
	return nil
}

func valuesOf(fields map[string]any) Values {
	v := make(Values, len(fields))
	for name, value := range fields {
		if text := textOf(value); text != "" {
			v[name] = text
		}
	}
	return v
}

func textOf(value any) string {
	switch value := value.(type) {
	case nil:
		return ""
	case bool:
		return flag(value)
	case map[string]any:
		return config.FormatProperties(valuesOf(value))
	case []any:
		return strings.Join(lists.Map(value, textOf), "\n")
	}
	return fmt.Sprint(value)
}

func flag(on bool) string {
	if on {
		return "1"
	}
	return "0"
}

// Objects are the objects of one kind by their keys.
type Objects map[string]Values

// Object is an object as a task declares it.
type Object struct {
	Key    string
	Absent bool
	// Values are the declared fields; all others are left alone. An empty one must not be set.
	Values  Values
	Secrets map[string][]secret.String
	// Arrays names further Values, beside those of the kind's fields, that the API takes as arrays.
	Arrays []string
}
