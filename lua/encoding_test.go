package lua

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAnotherEncodingIsRefusedOutsideOfComments(t *testing.T) {
	_, err := compile("a.lua", []byte("\ufeff-- Z\xfcrich\rreturn 1"), nil)
	require.NoError(t, err)
	_, err = compile("a.lua", []byte("\r\nreturn 'Z\xfcrich'"), nil)
	require.ErrorContains(t, err, "line 2 is not valid UTF-8")
	_, err = compile("a.lua", []byte("\xff\xfea\x00"), nil)
	require.ErrorContains(t, err, "UTF-16")
}
