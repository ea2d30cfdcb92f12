package event

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/engine/module"
)

// Every text of an event is masked, except for the names and fixed words on which resumes and reports match. A secret can
// equal one of these only by chance.
var (
	// identifierNames are such fields in every type.
	identifierNames = strings.Fields(`ID Host Node Cluster Runbook Module Step Task Block Stage Status Code Action Risk Hook About Of
		Outside By FailedTask Identities Checksums`)

	// identifierFields are the others, by type. A star stands for all fields.
	identifierFields = map[string]string{
		"event.RunStarted": "*", "event.StepStarted": "*", "event.NodeStarted": "*", "event.Inherited": "*", "event.HandedOver": "*",
		"module.Stop": "*", "module.Version": "*", "module.Phase": "*", "module.PackageSet": "*", "module.TestedPackages": "*",
		"progress.Checked": "*", "progress.Chosen": "*", "rollbacks.Restoring": "*", "nodestate.Node": "*",

		"event.BlockPlanned":  "Order",
		"event.ChangeStarted": "For",
		"event.HostConnected": "Address",
		"event.HostDone":      "Handled",
		"event.Output":        "Stream",
		"event.Paused":        "Releases",
		"finding.Finding":     "State Severity",
		"module.PatchedGuest": "Guest Result",
		"module.Census":       "BootID",
		"module.Change":       "Group Undoes",
		"module.Downtime":     "Guest How",
		"module.Moved":        "Guest From To Way Why",
		"module.Reading":      "Who",
		"module.Table":        "Marks",
		"outside.Entry":       "Kind",
		"remedy.Option":       "Kind",
		"replay.Entry":        "Kind Scope Key File Checksum SkippedKey Tasks Path Command Use",
		"replay.Receipt":      "Boot",
		"rights.Right":        "Hosts",
		"rollbacks.Report":    "State Hosts Ahead",
		"salvage.Guest":       "State",
		"salvage.Problem":     "Hosts",
		"transport.Command":   "Receipt Env Secrets", // No event shows these.
		"undo.Origin":         "Kind Key Item Steps Limit",
	}
)

func (c BusConfig) redacted(body Body) Body {
	b, ok := body.(UndoRegistered)
	if !ok || c.RedactCommand == nil {
		return redactBody(body, c.Redact)
	}
	shown, runnable := b, b
	mask(reflect.ValueOf(&shown).Elem(), c.Redact)
	mask(reflect.ValueOf(&runnable).Elem(), c.RedactCommand)
	shown.Undo.Command, shown.Undo.Origin = runnable.Undo.Command, runnable.Undo.Origin
	return shown
}

// redactBody returns a copy of the body without secrets.
func redactBody(body Body, redact func(string) string) Body {
	if body == nil {
		return nil
	}
	clean, _ := reflect.TypeAssert[Body](maskedCopy(reflect.ValueOf(body), redact))
	return clean
}

func maskedCopy(v reflect.Value, redact func(string) string) reflect.Value {
	clean := reflect.New(v.Type()).Elem()
	clean.Set(v)
	mask(clean, redact)
	return clean
}

// mask redacts the texts in v. It first copies what v refers to, because the sender of the event still uses that.
func mask(v reflect.Value, redact func(string) string) {
	switch kind := v.Kind(); {
	case v.IsZero():
	case kind == reflect.String:
		v.SetString(redact(v.String()))
	case kind == reflect.Struct:
		for _, f := range maskedFields(v.Type()) {
			f.mask(v.Field(f.index), redact)
		}
	case kind == reflect.Pointer:
		v.Set(maskedCopy(v.Elem(), redact).Addr())
	case kind == reflect.Interface:
		setAny(v, redactValue(v.Interface(), redact))
	case v.Type() == reflect.TypeFor[[]byte]():
		v.SetBytes([]byte(redact(string(v.Bytes()))))
	case kind == reflect.Slice:
		v.Set(reflect.AppendSlice(reflect.MakeSlice(v.Type(), 0, v.Len()), v))
		for i := range v.Len() {
			mask(v.Index(i), redact)
		}
	case kind == reflect.Map:
		clean := reflect.MakeMapWithSize(v.Type(), v.Len())
		for key, value := range v.Seq2() {
			if value.Kind() == reflect.String { // The keys of other maps are the names of parameters.
				key = maskedCopy(key, redact)
			}
			clean.SetMapIndex(key, maskedCopy(value, redact))
		}
		v.Set(clean)
	}
}

// setAny sets a value of the type any, also to nil.
func setAny(v reflect.Value, to any) { v.Set(reflect.ValueOf(&to).Elem()) }

// maskedField is a field of a struct that may hold a secret.
type maskedField struct {
	index int
	mask  func(v reflect.Value, redact func(string) string)
}

var maskedFieldsByType sync.Map

func maskedFields(t reflect.Type) (fields []maskedField) {
	if known, ok := maskedFieldsByType.Load(t); ok {
		fields, _ = known.([]maskedField)
		return fields
	}
	identifiers := slices.Concat(identifierNames, strings.Fields(identifierFields[t.String()]))
	for i := range t.NumField() {
		switch f := t.Field(i); {
		case !f.IsExported(), slices.Contains(identifiers, f.Name), slices.Contains(identifiers, "*"):
		case t == reflect.TypeFor[module.Showing]() && f.Name == "Data":
			fields = append(fields, maskedField{i, func(v reflect.Value, redact func(string) string) { setAny(v, redactLarge(v.Interface(), redact)) }})
		// Only the sender uses these Go values. A sink that kept a change's functions would keep the cluster's state of that time.
		case f.Type.Kind() == reflect.Func, f.Type.Kind() == reflect.Interface && f.Tag.Get("json") == "-":
			fields = append(fields, maskedField{i, func(v reflect.Value, _ func(string) string) { v.SetZero() }})
		default:
			fields = append(fields, maskedField{i, mask})
		}
	}
	maskedFieldsByType.Store(t, fields)
	return fields
}

// redactLarge is redactValue for data that is only ever encoded. If it holds no secret, its JSON is not decoded again.
func redactLarge(v any, redact func(string) string) any {
	var text strings.Builder
	to := json.NewEncoder(&text)
	to.SetEscapeHTML(false)
	if v == nil || to.Encode(v) != nil || strings.Contains(text.String(), `\`) {
		return redactValue(v, redact)
	}
	for piece := range strings.SplitSeq(text.String(), `"`) { // without escapes, each string is one of these
		if redact(piece) != piece {
			return redactValue(v, redact)
		}
	}
	return json.RawMessage(text.String())
}

func redactAll(texts []string, redact func(string) string) []string {
	texts = slices.Clone(texts)
	for i := range texts {
		texts[i] = redact(texts[i])
	}
	return texts
}

// redactValue redacts the strings of a JSON-able value, keys included. Types of modules are turned into plain maps and
// slices first.
func redactValue(v any, redact func(string) string) any {
	switch v := v.(type) {
	case nil, bool, int, int64, float64:
		return v
	case string:
		return redact(v)
	case []string:
		return redactAll(v, redact)
	case []any:
		out := make([]any, len(v))
		for i := range v {
			out[i] = redactValue(v[i], redact)
		}
		return out
	case map[string]any:
		out := make(map[string]any, len(v))
		for k, e := range v {
			out[redact(k)] = redactValue(e, redact)
		}
		return out
	default:
		data, err := json.Marshal(v)
		if err != nil {
			return "(cannot be shown: " + redact(err.Error()) + ")"
		}
		var plain any
		if err := json.Unmarshal(data, &plain); err != nil {
			return "(cannot be shown)"
		}
		return redactValue(plain, redact)
	}
}
