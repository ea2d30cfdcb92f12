package fleet

import (
	"reflect"
)

func (f *Fleet) redact(text string) string { return f.cfg.Controller.Secrets.Redact(text) }

// redacted is a copy of plain data with secrets masked in all exported fields. Named string types are enumerations, and stay.
func redacted[T any](f *Fleet, value T) T {
	if !f.cfg.Controller.Secrets.Empty() {
		mask(reflect.ValueOf(&value).Elem(), f.redact)
	}
	return value
}

// mask copies what v refers to before it changes it.
func mask(v reflect.Value, redact func(string) string) {
	masked := func(original reflect.Value) reflect.Value {
		c := reflect.New(original.Type()).Elem()
		c.Set(original)
		mask(c, redact)
		return c
	}
	switch kind := v.Kind(); {
	case !v.CanSet() || v.IsZero():
	case v.Type() == reflect.TypeFor[string]():
		v.SetString(redact(v.String()))
	case kind == reflect.Pointer:
		v.Set(masked(v.Elem()).Addr())
	case kind == reflect.Interface:
		v.Set(masked(v.Elem()))
	case kind == reflect.Struct:
		for i := range v.NumField() {
			mask(v.Field(i), redact)
		}
	case kind == reflect.Slice:
		v.Set(reflect.AppendSlice(reflect.MakeSlice(v.Type(), 0, v.Len()), v))
		for i := range v.Len() {
			mask(v.Index(i), redact)
		}
	case kind == reflect.Map:
		c := reflect.MakeMap(v.Type())
		for key, value := range v.Seq2() {
			c.SetMapIndex(key, masked(value))
		}
		v.Set(c)
	}
}
