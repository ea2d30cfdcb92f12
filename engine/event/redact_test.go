package event

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// identifiers are the fields that resume and reports match on. They hold names and fixed words, and are not masked.
var identifiers = strings.Fields(`Code ID Host Hosts Node Order About Of Block Step Stage Module Runbook Cluster Address Status Stream Action Risk Hook
	Outside Entry.Kind Origin.Kind Origin.Key Origin.Task Origin.Item Origin.Steps Node.Name Node.State Node.Run Node.Rollback
	Group Undoes By RejectedBy Releases Who Guest From To Way Why How BootID RunStarted.Command Phase.Name Version.Package Version.Before Version.After
	PackageSet.Task InPlace.Task Stays.Task Stop.If TestedPackages.Kernels TestedPackages.Repositories HandedOver.Restart Finding.State Finding.Severity Finding.Task
	Report.State Report.Ahead Guest.State ChangeStarted.For Entry.Scope Entry.Key Entry.Checksum Entry.File Entry.Tasks Origin.Limit Use.Role
	Restoring.Upgrades HostDone.Handled Option.Kind Node.Down Node.WentDown Node.Restarted Node.ResumeFlags
	Work.Item Check.State Check.Identity Decision.Reason Choice.Occasion Identities
	Check.Checksum Fingerprint.Arguments Fingerprint.Path Fingerprint.State Entry.SkippedKey Command.Task Command.Item Command.Arguments
	Command.Receipt Receipt.Boot Entry.Path Chosen.NewCall FailedTask PatchedGuest.Result`)

// eachString visits every text of a value, and creates what is empty on the way.
func eachString(v reflect.Value, field string, visit func(field string, v reflect.Value)) {
	switch v.Kind() { //nolint:exhaustive // the others hold no text that is written
	case reflect.String, reflect.Interface:
		visit(field, v)
	case reflect.Pointer:
		if v.IsNil() {
			v.Set(reflect.New(v.Type().Elem()))
		}
		eachString(v.Elem(), field, visit)
	case reflect.Slice:
		if v.Len() == 0 {
			v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		}
		eachString(v.Index(0), field, visit)
	case reflect.Struct:
		for i := range v.NumField() {
			if f := v.Type().Field(i); f.IsExported() {
				eachString(v.Field(i), v.Type().Name()+"."+f.Name, visit)
			}
		}
	}
}

func TestEveryTextOfEveryEventIsRedacted(t *testing.T) {
	for _, kind := range kinds {
		body := reflect.New(reflect.TypeOf(kind)).Elem()
		eachString(body, "", func(_ string, v reflect.Value) { v.Set(reflect.ValueOf("s3cret").Convert(v.Type())) })
		filled, ok := reflect.TypeAssert[Body](body)
		require.True(t, ok)
		body.Set(reflect.ValueOf(redactBody(filled, func(string) string { return "masked" })))
		eachString(body, "", func(field string, v reflect.Value) {
			if v.Interface() == nil { // it was dropped
				return
			}
			if _, name, _ := strings.Cut(field, "."); !slices.Contains(identifiers, name) && !slices.Contains(identifiers, field) {
				assert.EqualValues(t, "masked", v.Interface(), "%s of %s", field, kind.Kind())
			}
		})
	}
}

// A renamed type or field would lose its entry, and a secret that equals a name would then break a resume.
func TestTheListedIdentifiersExist(t *testing.T) {
	found := map[string]bool{}
	var visit func(reflect.Type)
	visit = func(of reflect.Type) {
		switch kind := of.Kind(); {
		case kind == reflect.Pointer, kind == reflect.Slice:
			visit(of.Elem())
		case kind == reflect.Struct && !found[of.String()+".*"]:
			found[of.String()+".*"] = true
			for _, f := range reflect.VisibleFields(of) {
				found[f.Name], found[of.String()+"."+f.Name] = true, true
				visit(f.Type)
			}
		}
	}
	for _, kind := range kinds {
		visit(reflect.TypeOf(kind))
	}
	for _, name := range identifierNames {
		assert.True(t, found[name], name)
	}
	for owner, names := range identifierFields {
		for name := range strings.FieldsSeq(names) {
			assert.True(t, found[owner+"."+name], "%s.%s", owner, name)
		}
	}
}

func TestRedactionKeepsIdentifiersAndTheOriginal(t *testing.T) {
	withText := func(text string) []Body {
		request := &transport.Request{Params: map[string][]string{"name": {text}}}
		command := transport.Command{Argv: []string{text}, Stdin: []byte(text), Request: request}
		return []Body{
			UndoRegistered{ID: "id", Undo: module.Undo{Host: "pve1", Command: command, Guest: &module.Moved{From: "pve1", Error: text}}},
			module.VersionCheck{Differ: map[string]string{text: text}},
		}
	}
	originals := withText("text")
	for i, want := range withText("TEXT") {
		assert.Equal(t, want, redactBody(originals[i], strings.ToUpper))
	}
	assert.Equal(t, withText("text"), originals)
}

func TestTheCommandOfARegisteredUndoHasItsOwnRedaction(t *testing.T) {
	cfg := BusConfig{Redact: strings.ToUpper, RedactCommand: strings.ToLower}
	got, _ := cfg.redacted(UndoRegistered{Undo: module.Undo{Summary: "Start", Command: transport.Command{Script: "Start"}}}).(UndoRegistered)
	require.Equal(t, []string{"START", "start"}, []string{got.Undo.Summary, got.Undo.Command.Script})
}

func TestLargeDataIsRedactedLikeAnyValue(t *testing.T) {
	for _, hidden := range []string{"word", `a"b`, "a<b", "a\nb", "ü", "absent"} {
		redact := strings.NewReplacer(hidden, "masked").Replace
		for _, text := range []string{"a word", `a"b`, "a<b", "a\nb", "ü"} {
			data := struct{ Guests map[string][]string }{map[string][]string{text: {text}}}
			want, err := json.Marshal(redactValue(data, redact))
			require.NoError(t, err)
			got, err := json.Marshal(redactLarge(data, redact))
			require.NoError(t, err)
			require.JSONEq(t, string(want), string(got))
		}
	}
}
