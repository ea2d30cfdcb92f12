package schema

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/zclconf/go-cty/cty"
)

func TestTemplatesReadJSONWithAByteOrderMark(t *testing.T) {
	v, err := jsonDecodeFunc.Call([]cty.Value{cty.StringVal("\ufeff{\"a\": \"b\"}")})
	require.NoError(t, err)
	require.Equal(t, "b", v.GetAttr("a").AsString())
}
