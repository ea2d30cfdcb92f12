package api

import (
	"net/http"
	"testing"

	"github.com/pxrun/pxrun/internal/base/unread"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/stretchr/testify/require"
)

func TestAnUnknownResponseIsUnreadAndShowsNoSecret(t *testing.T) {
	for response, shown := range map[string]string{"a new format": "a new format", `{"password":"hunter"}`: "object"} {
		err := Call{Method: http.MethodGet, Path: "/storage"}.Decode(transport.Result{Stdout: []byte(response)}, new([]int))
		var cause *unread.Error
		require.ErrorAs(t, err, &cause)
		require.Contains(t, cause.Line, shown)
		require.NotContains(t, err.Error(), "hunter")
	}
}
