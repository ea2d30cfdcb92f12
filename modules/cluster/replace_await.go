package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/sshkey"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// knockEvery is the pause between looks for the new machine. sshd locks out those who fail to log in more often.
const knockEvery = 10 * time.Second

// planAwait ends with a new machine whose key is trusted here, and that pxrun logs in to.
func (r *replacing) planAwait(ctx context.Context, t module.Target) ([]module.Change, error) {
	if r.record.Admitted {
		s := pve.ReadCluster(ctx, []string{r.node}, pve.Options{}, t.Conn)[0]
		if s.Err == nil && slices.Contains(sshkey.Fingerprints(s.HostKeys), r.record.NewKey) {
			return nil, nil
		}
		key, err := r.shownKey(ctx, t)
		silent := err != nil && !r.online(r.node)
		another := err == nil && key.Fingerprint != r.record.NewKey
		if r.listed && (silent || another) {
			return nil, r.lostAgain()
		}
	}
	return []module.Change{{
		ID: r.node + "/await", Host: r.node, Action: module.Run, Apply: r.await, Undoes: []string{module.EverythingOn(r.node)},
		Summary: "wait for the reinstalled " + r.node + ", verify its new host key, and replace the old key",
		Impact:  module.Impact{Excludes: []string{"the installation"}},
	}}, nil
}

func (r *replacing) lostAgain() error {
	return r.replacedAlready("a replacement machine has already joined the cluster, but does not respond")
}

func (r *replacing) await(ctx context.Context, t module.Target) (err error) {
	if !r.record.Admitted {
		h, _ := t.Site().Host(r.node)
		t.Output().Tell(r.node, fmt.Sprintf("install Proxmox VE on the new machine now, with the name %s and the address %s, and authorize pxrun's SSH key for root. "+
			"Never start the old system on this network. You may interrupt the run and resume it later", r.node, h.Address))
	}
	saw, end := t.Output().ReportWait(ctx, "the reinstalled "+r.node+" responds", r.given.Within)
	defer func() { end(err) }()
	for began := t.WallTime(); ; {
		notYet, err := r.admit(ctx, t, saw)
		if err != nil || notYet == nil {
			return err
		}
		if r.given.Within > 0 && t.WallTime().Sub(began) >= r.given.Within {
			return fmt.Errorf("%s is still not available after %s: %w", r.node, humanize.Span(r.given.Within), notYet)
		}
		saw(notYet)
		if err := errors.Join(t.Rules().GoOn(ctx, r.from), t.Sleep(ctx, knockEvery)); err != nil {
			return err
		}
	}
}

// admit looks once. notYet says what is still missing; saw is told of what it waits for itself.
func (r *replacing) admit(ctx context.Context, t module.Target, saw func(error)) (notYet, err error) {
	key, silent := r.shownKey(ctx, t)
	switch want := r.given.Fingerprint; {
	case errors.Is(silent, errors.ErrUnsupported):
		return nil, silent
	case silent != nil:
		return errors.New("no SSH server responds at the address of " + r.node), nil
	case key.Fingerprint == r.record.NewKey, key.Fingerprint == want:
	case r.record.isOld(key.Fingerprint):
		return errors.New("the machine has the old host key, so it is the old system: power it off and reinstall it"), nil
	case want != "":
		return fmt.Errorf("the machine has the host key %s, not %s: check the key on the machine's console, and resume with the right fingerprint",
			key.Fingerprint, want), nil
	default:
		saw(errors.New("a machine responds, but its host key is not confirmed yet"))
	}
	if err := r.trust(ctx, t, key); err != nil {
		return nil, err
	}
	s := pve.ReadCluster(ctx, []string{r.node}, pve.Options{}, t.Conn)[0]
	switch {
	case s.Err != nil:
		return fmt.Errorf("cannot log in: on the machine's console, add pxrun's public key to /root/.ssh/authorized_keys (%w)", s.Err), nil
	case r.record.Admitted:
		return nil, nil //nolint:nilnil // nothing is missing
	case !s.Mounted:
		return errors.New("/etc/pve is not mounted on the new machine"), nil
	case !r.listed && inCluster(s):
		return nil, r.refuse("the machine has a new host key, but already has a cluster configuration", "a new installation",
			"ls /etc/corosync", "power off the machine and reinstall it; do not restore /etc/corosync or /var/lib/pve-cluster")
	case s.Hostname != r.node:
		return nil, r.refuse(fmt.Sprintf("the machine's hostname is %q", s.Hostname), "the node's name in the site", "hostname", "reinstall it as "+r.node)
	}
	return nil, r.note(ctx, t, func(rec *replaceRecord) { rec.Admitted = true })
}

// trust has a key confirmed, unless the record or the argument names it, and makes it the host's key on this controller.
func (r *replacing) trust(ctx context.Context, t module.Target, key transport.HostKey) error {
	if key.Fingerprint != r.record.NewKey {
		if r.record.Admitted && r.listed {
			return r.lostAgain()
		}
		if key.Fingerprint != r.given.Fingerprint {
			kind, _, _ := strings.Cut(strings.TrimPrefix(key.Kind, "ssh-"), "-")
			question := fmt.Sprintf("%s has the new host key %s. Does ssh-keygen -lf /etc/ssh/ssh_host_%s_key.pub print the same fingerprint on its console?",
				r.node, key.Fingerprint, kind)
			if err := t.Outside().Confirm(ctx, r.node, question); err != nil {
				return module.Untouched(fmt.Errorf("the host key %s is not confirmed: %w", key.Fingerprint, err))
			}
		}
		if err := r.note(ctx, t, func(rec *replaceRecord) { rec.NewKey, rec.Admitted = key.Fingerprint, false }); err != nil {
			return err
		}
	}
	return t.Outside().TrustHostKey(ctx, r.node, key)
}
