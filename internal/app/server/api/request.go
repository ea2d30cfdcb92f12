package api

import (
	"bytes"
	"encoding/json"
	"io"
	"maps"
	"math"
	"mime"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/app/server/httpstatus"
)

// decodeQuery fills a struct of strings and integers. It refuses unknown parameters, or a mistyped filter would select everything.
func decodeQuery(r *http.Request, into any) error {
	query, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return invalid("invalid query: %v", err)
	}
	target := reflect.ValueOf(into).Elem()
	for _, name := range slices.Sorted(maps.Keys(query)) {
		f, err := findField(target.Type(), "parameter", name)
		if err != nil {
			return err
		}
		if len(query[name]) > 1 {
			return invalid("parameter %q is given more than once", name)
		}
		if err := f.setParameter(target.FieldByIndex(f.Index), query.Get(name)); err != nil {
			return err
		}
	}
	return nil
}

func (f field) setParameter(to reflect.Value, text string) error {
	if to.Kind() == reflect.String {
		to.SetString(text)
		return nil
	}
	least, _ := f.bound("min")
	most, bounded := f.bound("max")
	if !bounded {
		most = math.MaxInt64
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n < least || n > most {
		return invalid("parameter %q must be an integer from %d to %d", f.name, least, most)
	}
	if to.Kind() == reflect.Pointer {
		to.Set(reflect.New(to.Type().Elem()))
	}
	reflect.Indirect(to).SetInt(n)
	return nil
}

// decodeBody fills a flat struct. An empty body counts as {}.
func decodeBody(r *http.Request, into any) error {
	if r.URL.RawQuery != "" {
		return invalid("this operation does not accept query parameters; put its options in the JSON body")
	}
	body, err := io.ReadAll(r.Body) // the server has limited its size
	if err != nil {
		return invalid("read the body: %v", err)
	}
	if len(body) == 0 {
		body = []byte("{}")
	} else if media, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type")); media != mediaJSON {
		return httpstatus.Errorf(http.StatusUnsupportedMediaType, "send the body with Content-Type: %s", mediaJSON)
	}
	return decodeObject(body, reflect.ValueOf(into).Elem())
}

// decodeObject also refuses what encoding/json lets pass: fields that are missing, repeated, null or in another case. Its errors
// quote no value, which could be a secret.
func decodeObject(body []byte, target reflect.Value) error {
	malformed := invalid("the body must be one valid JSON object")
	decoder, seen := json.NewDecoder(bytes.NewReader(body)), map[string]bool{}
	if first, err := decoder.Token(); err != nil || first != json.Delim('{') || !json.Valid(body) {
		return malformed
	}
	for decoder.More() {
		var value json.RawMessage
		key, err := decoder.Token()
		if err != nil || decoder.Decode(&value) != nil {
			return malformed
		}
		name, _ := key.(string)
		switch f, err := findField(target.Type(), "field", name); {
		case err != nil:
			return err
		case seen[name]:
			return invalid("field %q is given more than once", name)
		case string(value) == "null" || json.Unmarshal(value, target.FieldByIndex(f.Index).Addr().Interface()) != nil:
			return invalid("field %q must be %s", name, expectation(f.Type))
		}
		seen[name] = true
	}
	for _, f := range fieldsOf(target.Type()) {
		if !f.optional && !seen[f.name] {
			return invalid("field %q is required", f.name)
		}
	}
	return nil
}

func expectation(t reflect.Type) string {
	switch {
	case t == reflect.TypeFor[time.Time]():
		return "a time such as 2027-01-03T02:00:00Z"
	case t.Kind() == reflect.Bool:
		return "true or false"
	case t.Kind() == reflect.Slice:
		return "an array, each item " + expectation(t.Elem())
	}
	return "a " + t.Kind().String()
}

func findField(t reflect.Type, noun, name string) (field, error) {
	var known []string
	for _, f := range fieldsOf(t) {
		if f.name == name {
			return f, nil
		}
		known = append(known, f.name)
	}
	if len(known) == 0 {
		return field{}, invalid("unknown %s %.40q: this operation accepts no %[1]ss", noun, name)
	}
	return field{}, invalid("unknown %s %.40q: use %s", noun, name, strings.Join(known, ", "))
}
