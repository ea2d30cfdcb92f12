package programs_test

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/test/internal/generator"
	"github.com/stretchr/testify/require"
)

// TestRareResumesOfRollingBlocks has programs that are killed after a host has ended its turn, and that few seeds draw.
func TestRareResumesOfRollingBlocks(t *testing.T) {
	for _, seed := range []uint64{424, 758, 837, 902} {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				require.Equal(t, resumed, testProgram(t, generator.Draw(seed), seed, generator.Played{}))
			})
		})
	}
}
