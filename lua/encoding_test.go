package lua_test

import (
	"testing"

	"github.com/pxrun/pxrun/lua"
	"github.com/stretchr/testify/require"
)

func TestAnotherEncodingIsRefusedOutsideOfComments(t *testing.T) {
	runtime := lua.New(nil)
	_, problems := runtime.Compile("a.lua", []byte("\ufeff-- Z\xfcrich\rreturn 1"))
	require.Empty(t, problems)
	_, problems = runtime.Compile("a.lua", []byte("\r\nreturn 'Z\xfcrich'"))
	require.ErrorContains(t, problems, "line 2 is not valid UTF-8")
	_, problems = runtime.Compile("a.lua", []byte("\xff\xfe-\x00-\x00\x3d\xd8")) // half a character, even in a comment
	require.ErrorContains(t, problems, "UTF-16")
}
