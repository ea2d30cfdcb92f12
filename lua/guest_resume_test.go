package lua_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The guests of this package's cluster have no identity, like those in the records of older versions.
func TestAGuestRecordedWithoutIdentityIsComparedByName(t *testing.T) {
	for _, lookup := range []string{`cluster():guests()[1]`, `cluster():guest(100)`} {
		src := `local g = ` + lookup + ` h:run("die") pcall(h.run, h, "destroy " .. g.id)`
		r := newRecordedRun(t)
		_, err := r.process(src)
		require.Error(t, err)
		for i, e := range r.journal {
			r.journal[i].Value = strings.ReplaceAll(e.Value, `"db"`, `"earlier"`)
		}
		_, err = r.process(src)
		require.Error(t, err)
		require.Empty(t, r.changes)
	}
}
