package replay

import (
	"encoding/json"
	"strconv"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

type oldOutputs struct{ Files }

func (oldOutputs) LoadOutputs(key string) ([]byte, bool) {
	if key != `call "" "stored" ["paths"]` {
		return nil, false
	}
	return []byte(`[{"b/was":"job/b/was"},{"b/was":"job/b-3/was"}]`), true
}

func TestStoredRunbookPaths(t *testing.T) {
	var past []Entry
	require.NoError(t, json.Unmarshal([]byte(`[
		{"kind":"begun","key":"unfinished","tasks":["job/b"],"path":"job/b-2"},
		{"kind":"begun","key":"stored","tasks":["job/b"]},
		{"kind":"begun","key":"unknown","tasks":["job/b"]},
		{"kind":"failure","key":"only","tasks":["job/c"]}]`), &past))
	for key, want := range map[string]string{"unfinished": "job/b-2", "stored": "job/b-3", "unknown": "", "only": "job/c", "new": "job/b-4"} {
		call := Call{scope: New(Config{Past: past, Files: oldOutputs{}}), key: key}
		number := 1
		call.ChooseRunbookPath(func() string {
			number++
			return "job/b-" + strconv.Itoa(number)
		})
		assert.Equal(t, want, call.RunbookPath(), key)
	}
}
