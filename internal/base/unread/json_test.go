package unread

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestNonFiniteNumbersAreNull(t *testing.T) {
	var got map[string][]any
	require.NoError(t, DecodeJSON("ceph", []byte(`{"inf":[inf, -inf,nan,-nan,"a\":inf,",1]}`), &got))
	require.Equal(t, []any{nil, nil, nil, nil, `a":inf,`, 1.0}, got["inf"])
	require.Error(t, DecodeJSON("ceph", []byte(`{"a":[info]}`), &got))
}
