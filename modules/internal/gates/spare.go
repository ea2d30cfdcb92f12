package gates

import (
	"slices"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/rolling"
)

// besideSpare reports whether the node is one of two and has quorum, while the run skips the other node, which is
// still off. Only the node itself can then describe the cluster.
func (f Facts) besideSpare() bool {
	conf, own := f.conf(), f.ownState()
	if conf == nil || len(conf.Nodes) != 2 || own.Quorum == nil {
		return false
	}
	isOff := func(s pve.NodeState) bool { return s.Err != nil && slices.Contains(f.spares, s.Host) }
	return own.Writable && len(own.Quorum.Members) == 1 && slices.ContainsFunc(f.States, isOff)
}

// quorumAlone is the gate of votes beside a spare. No other node can lose quorum, but the node needs quorum after the
// reboot to start its guests.
func (f Facts) quorumAlone(o Options) Verdict {
	const want = "quorum after a reboot, without the offline node"
	deviceVotes := o.Outage.Arbiter == "" && f.mute([]pve.NodeState{f.ownState()}, nil) == ""
	ballot := pve.BallotOf(f.conf(), func(name string) bool { return name == f.own() }, deviceVotes)
	if ballot.RestartsAlone(f.own()) {
		return open(Quorum, f.Node+" regains quorum by itself", want)
	}
	v := closed(Quorum, f.Node+" would not regain quorum by itself", want, quorumLook, "power the other node on")
	v.Lasting = ballot.Device == 0
	return v
}

// fencingWithoutDevice is a closed gate if HA could reset a node beside a spare while its QDevice daemon is stopped.
func (f Facts) fencingWithoutDevice() []Verdict {
	if !f.besideSpare() {
		return nil
	}
	ballot := pve.BallotOf(f.conf(), func(name string) bool { return name == f.own() }, false)
	armed := f.HA.Armed()
	if ballot.Device == 0 || ballot.Quorate() || armed == "" {
		return nil
	}
	saw := f.Node + " has no quorum while corosync-qdevice is replaced; " + armed + ", so the node could fence itself"
	v := lasting(closed(Quorum, saw, "quorum without the QDevice", quorumLook, "power the other node on for this run"))
	v.Fault = rolling.VotesProblem(f.Node)
	return []Verdict{v}
}
