package guest

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/pxrun/pxrun/lab/machine"
	"github.com/spf13/pflag"
)

// These ways to end a guest know nothing of locks and HA.

// pressButton asks a guest to shut down, and does not wait.
func (h *Host) pressButton(i *instance) {
	h.w.mu.Lock()
	deaf := h.w.deaf[i.id] || i.paused || i.halted != ""
	h.w.mu.Unlock()
	if !deaf {
		h.m.Clock().AfterFunc(shutdownTime, func() { h.goneDown(i) })
	}
}

// monitor is qm monitor, with its commands on standard input.
func monitor(_ context.Context, c *call) int {
	input, err := io.ReadAll(c.p.Stdin)
	if err == nil {
		_, err = c.load(c.k, c.id)
	}
	if err != nil {
		return c.fail(err)
	}
	if strings.TrimSpace(string(input)) != "system_powerdown" {
		return c.p.Fail(1, "anything but system_powerdown is not simulated")
	}
	c.p.Println("Entering QEMU Monitor for VM " + fmt.Sprint(c.id) + " - type 'help' for help")
	if i := c.instanceOf(c.id); i != nil {
		c.pressButton(i)
	} else {
		c.p.Printf("ERROR: VM %d not running\n", c.id)
	}
	return 0
}

func (h *Host) lxcStop(ctx context.Context, p *machine.Proc) int {
	f := pflag.NewFlagSet("lxc-stop", pflag.ContinueOnError)
	f.SetOutput(io.Discard)
	id, timeout := f.IntP("name", "n", 0, ""), f.IntP("timeout", "t", 60, "")
	kill, noKill := f.BoolP("kill", "k", false, ""), f.Bool("nokill", false, "")
	if err := f.Parse(p.Args()); err != nil {
		return p.Fail(1, "%v", err)
	}
	if i := h.instanceOf(*id); i == nil || i.k != ct {
		return p.Fail(2, "%d is not running", *id)
	}
	if *kill {
		*timeout = 0
	}
	if h.byProgram(p).halt(ctx, ct, *id, time.Duration(*timeout)*time.Second, !*noKill) != nil {
		return 1
	}
	return 0
}
