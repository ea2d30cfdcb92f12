package guest

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFlagsThatKVMPassesOn(t *testing.T) {
	n := &Node{qemuFlags: flagSet("ds dtes64 avic extapic svm-lock npt")}
	for flag, passed := range map[string]bool{"dts": true, "dtes64": true, "npt": true, "avic": false, "extapic": false, "svm_lock": false} {
		require.Equal(t, passed, n.passesOn(flag), flag)
	}
}
