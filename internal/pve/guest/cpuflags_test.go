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

func TestCommonCPUIsThatOfTheOldestNode(t *testing.T) {
	node := func(more string, types ...string) map[string]bool {
		flags := map[string]bool{more: true}
		for _, name := range types {
			for _, flag := range levels["x86-64-"+name] {
				flags[flag] = true
			}
		}
		return flags
	}
	newest := node("aes", "v2", "v3", "v4")
	for want, oldest := range map[string]map[string]bool{
		"x86-64-v4": newest, "x86-64-v3": node("aes", "v2", "v3"), "x86-64-v2-AES": node("aes", "v2"),
		"x86-64-v2": node("", "v2", "v3"), "kvm64": node("aes"),
	} {
		require.Equal(t, want, CommonCPU(newest, oldest))
	}
}
