package programs_test

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/test/internal/generator"
)

// TestRareApprovals has programs whose run finds other items or deletions than the current state suggests.
func TestRareApprovals(t *testing.T) {
	for _, seed := range []uint64{
		365, // An earlier host of a rolling block adds items to the loop of a later one.
		806, // A conditional task adds files to a directory that a later task removes.
		904, // A run_once task of a rescue section deletes on the second host.
	} {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { testProgram(t, generator.Draw(seed), seed, generator.Played{}) })
		})
	}
}
