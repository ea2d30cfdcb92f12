package testkit

import (
	"errors"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
)

// Refused wants a refusal whose message contains a text. With an empty text it wants no error, so that one table can
// have the cases on both sides of a safeguard. A nil *module.Refusal and empty module.Refusals are no error.
func Refused(tb testing.TB, err error, text string) {
	tb.Helper()
	refusal, one := errors.AsType[*module.Refusal](err)
	refusals, several := errors.AsType[module.Refusals](err)
	if (one && refusal == nil) || (several && len(refusals) == 0) {
		err = nil
	}
	switch {
	case text == "" && err != nil:
		tb.Errorf("want no error, got: %v", err)
	case text == "":
	case err == nil, !one && !several, !strings.Contains(err.Error(), text):
		tb.Errorf("want a refusal with %q, got: %v", text, err)
	}
}
