package editor

import (
	"testing"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/stretchr/testify/require"
)

func TestLocalsOfARunbookHideThoseOfTheSite(t *testing.T) {
	src, offset := cut(t, `locals { size = 1 }
runbook "one" {
  locals { size = 2 }
  locals { own = local.size‸ }
}
runbook "two" {
  locals { other = 3 }
}`)
	file, diags := hclsyntax.ParseConfig(src, "site.hcl", hcl.InitialPos)
	require.Empty(t, diags)
	names := NamesIn(map[string]*hcl.File{"site.hcl": file})
	at, _ := Declaration(names, "site", src, offset)
	require.Equal(t, 3, at.Start.Line)
	var labels []string
	for _, item := range names.references(At(src, offset)) {
		labels = append(labels, item.Label)
	}
	require.Equal(t, []string{"local.own", "local.size"}, labels)
}
