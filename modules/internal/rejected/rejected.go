// Package rejected keeps the versions that were taken back from returning to a cluster, and its nodes off the kernels
// among them (ADR 113). Each function may be repeated after a cut.
package rejected

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/pve/rejections"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// Record rejects what a downgrade takes away from a host: From is the bad version, To the one from before.
func Record(ctx context.Context, t module.Target, host string, back []packages.Change) error {
	return reject(ctx, t, host, func(b packages.Boot) packages.Rejections { return takenBack(back, b.Kernels) })
}

// takenBack leaves out what was only installed as a dependency: it does not return by itself, and the next version may
// need it. Kernels count all the same.
func takenBack(back []packages.Change, kernels []string) (all packages.Rejections) {
	for _, c := range back {
		name, _, _ := strings.Cut(c.Name, ":")
		r := packages.Reject(name, c.To, c.From)
		if r.IsKernel() && c.To == "" {
			for _, kernel := range kernels {
				if older := packages.RejectKernel("", kernel).Version; !packages.AtLeast(older, r.Version) {
					r.Good = older
				}
			}
		}
		if (c.To != "" || r.IsKernel()) && r.Covers(r.Version) {
			all = all.With(packages.Rejections{r})
		}
	}
	return all
}

// BlockKernels rejects the kernels after good, up to bad, as uname names them. It pins nothing on the host itself.
func BlockKernels(ctx context.Context, t module.Target, host, good, bad string) error {
	return reject(ctx, t, host, func(b packages.Boot) (all packages.Rejections) {
		for _, kernel := range lists.AppendNew(slices.Clone(b.Kernels), bad) {
			if pve.CompareKernels(kernel, bad) <= 0 && pve.CompareKernels(kernel, good) > 0 {
				all = append(all, packages.RejectKernel(good, kernel))
			}
		}
		return all
	})
}

// BlockKernelsAndPin is BlockKernels, and pins the host to good until a better kernel comes. The admin's pin stays, unless its kernel is
// rejected.
func BlockKernelsAndPin(ctx context.Context, t module.Target, host, good, bad string) error {
	if err := BlockKernels(ctx, t, host, good, bad); err != nil {
		return err
	}
	n, err := read(ctx, t, host)
	if err != nil {
		return err
	}
	return n.Pin(ctx, stayingOn(n.Boot, good))
}

func stayingOn(b packages.Boot, good string) packages.Boot {
	if b.Rejected.HasKernel(b.OneShotPin) {
		b.OneShotPin = ""
	}
	if b.Pin != "" && !b.HasLastingPin() {
		if !b.Rejected.HasKernel(b.Pin) {
			return b.WithCorrectedPin()
		}
		b.Stay.Before = b.Pin
	}
	b.Pin, b.Stay = good, packages.Stay{Kernels: []string{good}, Before: b.Stay.Before}
	return b.WithCorrectedPin()
}

// UpdatePins makes apt's pins and the kernel pin of a host agree with the record.
func UpdatePins(ctx context.Context, t module.Target, host string) error {
	return MergeAndUpdatePins(ctx, t, host, nil)
}

// MergeAndUpdatePins is UpdatePins with news for the record.
func MergeAndUpdatePins(ctx context.Context, t module.Target, host string, record packages.Rejections) error {
	n, err := read(ctx, t, host)
	if err != nil {
		return err
	}
	if err := n.MergeLocalCopy(ctx, record); err != nil {
		return err
	}
	if err := n.WriteClusterCopy(ctx); err != nil {
		t.Warn(host, unshared+err.Error())
	}
	return n.Pin(ctx, n.Boot.WithCorrectedPin())
}

const unshared = "offline nodes receive the list of blocked versions only with the next upgrade: "

func read(ctx context.Context, t module.Target, host string) (*rejections.Node, error) {
	conn, err := t.Conn(ctx, host)
	if err != nil {
		return nil, err
	}
	return rejections.Read(ctx, conn)
}

// reject must reach the host. The other nodes are told if they answer: a rollback does not wait for them.
func reject(ctx context.Context, t module.Target, host string, what func(packages.Boot) packages.Rejections) error {
	own, err := read(ctx, t, host)
	if err != nil {
		return err
	}
	news := what(own.Boot)
	if len(news) == 0 {
		return nil
	}
	if err := complete(ctx, t, host, news); err != nil {
		return err
	}
	if err := own.MergeLocalCopy(ctx, own.Boot.Rejected.With(news)); err != nil {
		return err
	}
	notShared := own.WriteClusterCopy(ctx)
	var others []string
	if t.Cluster() != nil && slices.Contains(t.Cluster().Nodes, host) {
		others = lists.Filter(members.Peers(t, host)[1:], func(node string) bool { return t.Upgrade().InRun(node) })
	}
	failures := wait.All(others, 64, func(node string) error {
		n, err := read(ctx, t, node)
		if err != nil {
			return err
		}
		return errors.Join(n.MergeLocalCopy(ctx, own.Boot.Rejected), n.WriteClusterCopy(ctx), n.Pin(ctx, n.Boot.WithCorrectedPin()))
	})
	for i, err := range failures {
		if err != nil {
			t.Warn(others[i], "the node may not receive the list of blocked versions until its next upgrade: "+err.Error())
		}
	}
	if notShared != nil && !slices.Contains(failures, nil) {
		t.Warn(host, unshared+notShared.Error())
	}
	return ctx.Err()
}

// complete adds the run, and the skipped versions that the host's lists have. Without lists there are none to add.
func complete(ctx context.Context, t module.Target, host string, news packages.Rejections) error {
	names := lists.Map(news, func(r packages.Rejection) string { return r.Package })
	c := transport.Command{Argv: append([]string{"apt-cache", "madison"}, names...), Timeout: 2 * time.Minute}
	listed, err := members.Try(ctx, t, host, c)
	if err != nil {
		return fmt.Errorf("cannot list the versions to block: %w", err)
	}
	offered := map[string][]string{}
	for line := range strings.Lines(listed.Out()) {
		if f := strings.Fields(line); len(f) > 2 {
			offered[f[0]] = lists.AppendNew(offered[f[0]], packages.Reject(f[0], "", f[2]).Version)
		}
	}
	for i, r := range news {
		news[i].Run = t.Run()
		news[i].Between = lists.Filter(offered[r.Package], func(v string) bool { return v != r.Version && r.Covers(v) })
	}
	return nil
}
