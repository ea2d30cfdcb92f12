package provision

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAListedVolumeHasAnExactOrAnApproximateSize(t *testing.T) {
	for _, text := range []string{`{"size":4096}`, `{"approximate-size":4096}`} {
		var e entry
		require.NoError(t, json.Unmarshal([]byte(text), &e))
		require.EqualValues(t, 4096, e.bytes(), text)
	}
}
