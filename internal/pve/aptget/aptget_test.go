package aptget

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestComplaintsKeepTheReasonsOfTheNewSolver(t *testing.T) {
	// The output of apt 3.3.5.
	const output = `Solving dependencies...
The following packages have unmet dependencies:
 bad : Depends: nothing but it is not installable
E: Unable to satisfy dependencies. Reached two conflicting assignments:
   1. bad:amd64=1 is selected for install
   2. bad:amd64 Depends nothing
`
	require.Equal(t, "bad : Depends: nothing but it is not installable; Unable to satisfy dependencies. Reached two conflicting assignments: "+
		"1. bad:amd64=1 is selected for install; 2. bad:amd64 Depends nothing", Complaints(output))
	require.Equal(t, "Sub-process failed", Complaints("E: Sub-process failed\n a line of a script\n"))
}
