package main

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"
)

// runSampled runs a command and returns the most anonymous memory that it was seen with, in KiB; 0 without Linux's /proc.
// The rest of the resident size is the program file, which all its processes share.
func runSampled(cmd *exec.Cmd) (peak int64, err error) {
	if err := cmd.Start(); err != nil {
		return 0, err
	}
	path := fmt.Sprintf("/proc/%d/status", cmd.Process.Pid)
	ended := make(chan error)
	go func() { ended <- cmd.Wait() }()
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for {
		select {
		case err := <-ended:
			return peak, err
		case <-tick.C:
			status, _ := os.ReadFile(path)
			_, value, _ := strings.Cut(string(status), "RssAnon:")
			var now int64
			if _, err := fmt.Sscan(value, &now); err == nil {
				peak = max(peak, now)
			}
		}
	}
}
