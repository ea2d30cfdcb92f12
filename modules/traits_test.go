package modules_test

import (
	"path"
	"slices"
	"testing"

	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/stretchr/testify/require"
)

// argumentsOf lists the paths of all arguments.
func argumentsOf(b *schema.Body, prefix string) (paths []string) {
	if b == nil {
		return nil
	}
	for _, f := range slices.Concat(b.Fields(), b.Blocks()) {
		paths = append(paths, prefix+f.Name)
		paths = append(paths, argumentsOf(f.Body, prefix+f.Name+".")...)
	}
	return paths
}

func TestEveryModuleDeclaresItsTraits(t *testing.T) {
	ranks := map[traits.Topic][]int{}
	for _, m := range all.All() {
		t.Run(m.Spec().Name, func(t *testing.T) {
			declared, arguments := traits.Of(m), argumentsOf(m.Args(), "")
			require.Contains(t, traits.Topics, declared.Topic, "give its arguments a method Traits with a Topic")
			if declared.Rank != 0 {
				require.NotContains(t, ranks[declared.Topic], declared.Rank, "the Rank is taken: leave it out")
				ranks[declared.Topic] = append(ranks[declared.Topic], declared.Rank)
			}
			require.Subset(t, all.Names(), declared.DependsOn)
			if declared.Makes.In != "" {
				require.True(t, slices.ContainsFunc(arguments, declared.Makes.MatchesArgument), "Makes names no argument")
			}
			if declared.GuestArgument != "" {
				require.Contains(t, arguments, declared.GuestArgument)
			}
			for _, ref := range slices.Concat(declared.Needs, declared.AlsoMakes, []traits.Ref{declared.Makes}) {
				require.False(t, ref.MatchesArgument(""))
				require.Empty(t, ref.Names(""))
			}
			for _, pattern := range declared.Import.Files {
				_, err := path.Match(pattern, "")
				require.NoError(t, err)
			}
		})
	}
}
