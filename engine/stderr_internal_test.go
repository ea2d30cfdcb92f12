package engine

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/zclconf/go-cty/cty"
)

func TestOnlyAUsedErrorOutputAltersAnAnswer(t *testing.T) {
	b := &book{}
	digest := func(used bool, stderr string) string {
		outputs := map[string]cty.Value{"exit": cty.Zero, "stdout": cty.StringVal("x"), "stderr": cty.StringVal(stderr)}
		return b.answerDigest(&node{task: &Task{UsesStderr: used}}, cty.ObjectVal(outputs))
	}
	released := b.identities.Keyed(`{"exit":0,"stdout":"x"}`)
	require.Equal(t, released, digest(false, "37%"))
	require.Equal(t, released, digest(true, ""))
	require.NotEqual(t, released, digest(true, "37%"))
}
