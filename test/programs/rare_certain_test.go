package programs_test

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/test/internal/generator"
)

// TestRareStopsInABlock has programs in which a failure ends the run, so that its host skips a certain change of the same block.
func TestRareStopsInABlock(t *testing.T) {
	for _, seed := range []uint64{449, 690, 730, 872} {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { testProgram(t, generator.Draw(seed), seed, generator.Played{}) })
		})
	}
}
