package scripts

import (
	"errors"
	"math"
	"reflect"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/lua"
	"github.com/zclconf/go-cty/cty"
)

// functionType is the type of functions among the values of a script. They can be told from others, and no more.
var functionType = cty.Capsule("function", reflect.TypeFor[lua.Function]())

// expression is the opposite of value.
func expression(v lua.Value) cty.Value {
	switch v := v.(type) {
	case bool:
		return cty.BoolVal(v)
	case float64:
		if math.IsNaN(v) {
			break
		}
		return cty.NumberFloatVal(v)
	case string:
		return cty.StringVal(v)
	case secret.String:
		return cty.StringVal(v.Reveal()).Mark(secret.Mark)
	case *lua.Function:
		return cty.CapsuleVal(functionType, v)
	case []lua.Value:
		items := make([]cty.Value, len(v))
		for i, item := range v {
			items[i] = expression(item)
		}
		return cty.TupleVal(items)
	case map[string]lua.Value:
		items := make(map[string]cty.Value, len(v))
		for name, item := range v {
			items[name] = expression(item)
		}
		return cty.ObjectVal(items)
	}
	return cty.NullVal(cty.DynamicPseudoType)
}

// listed is the list that {} means where a list is wanted.
func listed(v lua.Value) lua.Value {
	if empty, ok := v.(map[string]lua.Value); ok && len(empty) == 0 {
		return []lua.Value{}
	}
	return v
}

// arguments are a task's arguments as the file's functions get them: durations in seconds, and nil for what is not given.
func (m *scripted) arguments(args any) map[string]lua.Value {
	given := named(m.args.Encode(args))
	for _, f := range m.args.Fields() {
		if strings.HasSuffix(f.Type, "duration") {
			given[f.Name] = seconds(given[f.Name])
		}
	}
	return given
}

// seconds makes numbers of durations, whatever they are in.
func seconds(v lua.Value) lua.Value {
	return mapped(v, func(v lua.Value) lua.Value {
		if text, ok := v.(string); ok {
			d, _ := time.ParseDuration(text) // it was written by Go
			return d.Seconds()
		}
		return v
	})
}

// masked shows a value, without the secrets in it.
func masked(v lua.Value) lua.Value {
	return mapped(v, func(v lua.Value) lua.Value {
		if hidden, ok := v.(secret.String); ok {
			return hidden.String()
		}
		return v
	})
}

// concealed makes secrets of the strings in a value, and has them masked from now on.
func concealed(v lua.Value, redactor *secret.Redactor) lua.Value {
	return mapped(v, func(v lua.Value) lua.Value {
		text, ok := v.(string)
		if !ok {
			return v
		}
		hidden := secret.New(text)
		if redactor != nil {
			redactor.Add(hidden)
		}
		return hidden
	})
}

// compared shows what is there and what will be. What a secret takes the place of was most likely one, too: the password of before.
func compared(before, after lua.Value) (was, will lua.Value) {
	old, named := before.(map[string]lua.Value)
	wanted, both := after.(map[string]lua.Value)
	switch {
	case before == nil || !secretIn(after) || reflect.DeepEqual(before, after):
		return masked(before), masked(after)
	case !named || !both:
		return secret.Masked, "(secret, another one)"
	}
	shownOld, shownNew := map[string]lua.Value{}, map[string]lua.Value{}
	for name, v := range old {
		shownOld[name], _ = compared(v, wanted[name])
	}
	for name, v := range wanted {
		_, shownNew[name] = compared(old[name], v)
	}
	return shownOld, shownNew
}

func secretIn(v lua.Value) (found bool) {
	mapped(v, func(v lua.Value) lua.Value {
		_, hidden := v.(secret.String)
		found = found || hidden
		return v
	})
	return found
}

// settled copies a value so that it can be kept and shown when its script is gone: a host becomes its name. What cannot is an error.
func settled(v lua.Value) (kept lua.Value, err error) {
	kept = mapped(v, func(v lua.Value) lua.Value {
		switch v := v.(type) {
		case *lua.Function:
			err = errors.New("a change cannot contain a function, because the apply function runs later in a separate interpreter")
		case float64:
			if math.IsNaN(v) || math.IsInf(v, 0) {
				err = errors.New("a change contains a number that is infinite or NaN")
			}
		case lua.Object:
			return v.String()
		}
		return v
	})
	return kept, err
}

// mapped copies a value with something else in the place of each single one in it.
func mapped(v lua.Value, f func(lua.Value) lua.Value) lua.Value {
	switch v := v.(type) {
	case []lua.Value:
		items := make([]lua.Value, len(v))
		for i, item := range v {
			items[i] = mapped(item, f)
		}
		return items
	case map[string]lua.Value:
		items := make(map[string]lua.Value, len(v))
		for name, item := range v {
			items[name] = mapped(item, f)
		}
		return items
	}
	return f(v)
}
