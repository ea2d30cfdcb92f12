package storage

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/pxrun/pxrun/lab/internal/lists"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/lab/vfs"
)

const stateFile = "/var/lib/pve-manager/pve-replication-state.json"

// jobState is a job in the state file of the node that the guest is on.
type jobState struct {
	Duration      float64  `json:"duration,omitempty"`
	Error         string   `json:"error,omitempty"`
	FailCount     int      `json:"fail_count"`
	LastIteration int64    `json:"last_iteration"`
	LastNode      string   `json:"last_node,omitempty"`
	LastSync      int64    `json:"last_sync"`
	LastTry       int64    `json:"last_try"`
	PID           int      `json:"pid,omitempty"`
	PTime         string   `json:"ptime,omitempty"`
	StoreIDs      []string `json:"storeid_list,omitempty"`
}

type states map[string]map[string]*jobState // by guest and target

func (n *Node) readStates() states {
	out := states{}
	if raw, err := n.n.Machine().FS.ReadFile(stateFile); err == nil {
		_ = json.Unmarshal(raw, &out) // a broken file is one without states
	}
	return out
}

// changeStates edits the state file. A disk that is full loses the state, as the real one does.
func (n *Node) changeStates(edit func(states)) {
	s := n.readStates()
	edit(s)
	raw, err := json.Marshal(s)
	if err != nil {
		return
	}
	v := n.n.Machine().FS.View
	_ = v.MkdirAll("/var/lib/pve-manager", 0o755)
	_ = v.WriteFile(stateFile, raw, 0o644)
}

func (n *Node) changeState(j job, edit func(*jobState)) {
	n.changeStates(func(all states) {
		id := strconv.Itoa(j.guest)
		if all[id] == nil {
			all[id] = map[string]*jobState{}
		}
		if all[id][j.unique()] == nil {
			all[id][j.unique()] = &jobState{}
		}
		edit(all[id][j.unique()])
	})
}

// status is a job with its state on this node.
type status struct {
	job
	state jobState
	next  int64
	kind  string
}

// statuses lists the jobs of guests that are on this node. Jobs of a guest that came here without a migration are turned
// round.
func (n *Node) statuses(v *vfs.View) []status {
	n.followStolen(v)
	jobs, _ := readJobs(v)
	all, here := n.readStates(), n.n.Name()
	var out []status
	for _, j := range jobs {
		g, there := guest(v, j.guest)
		if !there || g.node != here || j.target() == here && j.values["remove_job"] == "" {
			continue
		}
		s := status{job: j, kind: g.kind}
		if st := all[strconv.Itoa(j.guest)][j.unique()]; st != nil {
			s.state = *st
		}
		if _, alive := n.n.Machine().Process(s.state.PID); !alive {
			s.state.PID = 0
		}
		switch {
		case j.values["remove_job"] != "":
			s.next = 1
		case s.state.FailCount > 0:
			if n.n.Online(j.target()) {
				s.next = s.state.LastTry + int64(retryAfter(s.state.FailCount)/time.Second)
			}
		default:
			s.next = next(j.schedule(), s.state.LastTry)
		}
		out = append(out, s)
	}
	return out
}

func retryAfter(failures int) time.Duration {
	if failures <= 3 {
		return time.Duration(failures) * 5 * time.Minute
	}
	return 30 * time.Minute
}

// replicateDue runs what is due.
func (n *Node) replicateDue(ctx context.Context) {
	v := n.n.Machine().FS.View
	all := n.statuses(v)
	n.purgeStates(all)
	for _, s := range all {
		if !n.n.Writable() { // the choice of a job takes a lock of the cluster
			return
		}
		if !s.enabled() && s.values["remove_job"] == "" {
			continue
		}
		wait, err := period(s.schedule())
		if err != nil {
			continue
		}
		if s.state.FailCount > 0 {
			wait = retryAfter(s.state.FailCount)
		}
		n.w.mu.Lock()
		last := n.runs[s.id]
		due := s.values["remove_job"] != "" || s.state.LastTry == 0 || !last.known || n.elapsed()-last.tried >= wait
		n.w.mu.Unlock()
		skipped := n.n.Machine().Now().Sub(time.Unix(s.state.LastTry, 0)) >= wait // The node's clock may have jumped.
		if (!due && !skipped) || s.next == 0 {
			continue
		}
		_ = n.replicateLocked(ctx, v, s.job) // its state says how it went
	}
}

// purgeStates forgets the states of all but some jobs.
func (n *Node) purgeStates(kept []status) {
	for id, targets := range n.readStates() {
		for target := range targets {
			its := func(s status) bool { return strconv.Itoa(s.guest) == id && s.unique() == target }
			if !slices.ContainsFunc(kept, its) {
				n.dropState(id, target)
			}
		}
	}
}

func (n *Node) dropState(guest, target string) {
	n.changeStates(func(all states) {
		delete(all[guest], target)
		if len(all[guest]) == 0 {
			delete(all, guest)
		}
	})
}

// followStolen turns jobs round whose guest was brought here by others, as HA does.
func (n *Node) followStolen(v *vfs.View) {
	jobs, _ := readJobs(v)
	changed := false
	for _, j := range jobs {
		source := j.values["source"]
		g, there := guest(v, j.guest)
		if !there || g.node != n.n.Name() || source == n.n.Name() {
			continue
		}
		if j.target() == n.n.Name() && source != "" {
			j.values["target"] = source
		}
		j.values["source"] = n.n.Name()
		changed = true
	}
	if changed {
		_ = writeJobs(v, jobs) // without quorum it is tried again next minute
	}
}

// GuestMoved turns a guest's jobs round after it was migrated: the node that it left becomes the target of the job to the
// node that it went to, and the state goes with it.
func (w *World) GuestMoved(vmid int, from, to string) {
	source, target := w.node(from), w.node(to)
	if source == nil || target == nil {
		return
	}
	v := source.n.Machine().FS.View
	jobs, _ := readJobs(v)
	g, _ := guest(v, vmid)
	if _, synced := jobTo(jobs, vmid, to); g.kind == "lxc" && !synced {
		return // its new node takes it for stolen
	}
	for _, j := range jobs {
		if j.guest != vmid {
			continue
		}
		if j.target() == to {
			j.values["target"] = from
		}
		j.values["source"] = to
	}
	_ = writeJobs(v, jobs) // without quorum the guest could not have moved
	id := strconv.Itoa(vmid)
	moved := source.readStates()[id]
	if moved["local/"+to] != nil {
		moved["local/"+from] = moved["local/"+to]
		delete(moved, "local/"+to)
	}
	if moved != nil {
		target.changeStates(func(s states) { s[id] = moved })
	}
}

// runNow is `pvesr run`.
func (n *Node) runNow(ctx context.Context, p *machine.Proc, id string) error {
	v := p.View()
	if id == "" {
		n.replicateDue(ctx)
		return nil
	}
	jobs, _ := readJobs(v)
	j, ok := findJob(jobs, id)
	if !ok {
		return fmt.Errorf("no such job '%s'", id)
	}
	g, there := guest(v, j.guest)
	switch {
	case !j.enabled():
		return fmt.Errorf("job '%s' is disabled", id)
	case !there:
		return fmt.Errorf("no such guest '%d'", j.guest)
	case g.node != n.n.Name():
		return fmt.Errorf("guest '%d' is not on local node", j.guest)
	case j.target() == n.n.Name():
		return errors.New("unable to sync to local node")
	}
	return n.replicateLocked(ctx, v, j)
}

// scheduleNow lets the scheduler run a job at its next round.
func (n *Node) scheduleNow(v *vfs.View, id string) error {
	jobs, _ := readJobs(v)
	j, ok := findJob(jobs, id)
	if !ok {
		return fmt.Errorf("no such replication job '%s'", id)
	}
	if n.readStates()[strconv.Itoa(j.guest)][j.unique()] != nil {
		n.changeState(j, func(s *jobState) { s.LastTry = 0 })
	}
	return nil
}

// syncTime is how long a sync of a small guest takes.
const syncTime = 3 * time.Second

// replicate runs a job, or removes one that is marked for that, and notes how it went.
func (n *Node) replicate(ctx context.Context, v *vfs.View, j job) error {
	m := n.n.Machine()
	begin, started := m.Now().Unix(), n.elapsed()
	n.w.mu.Lock()
	n.runs[j.id] = run{tried: started, known: true}
	n.w.mu.Unlock()
	worker, ok := m.Spawn([]string{"pvescheduler"}, func(machine.Signal) {})
	if !ok {
		return context.Canceled // the power went
	}
	defer worker.End()
	n.changeState(j, func(s *jobState) {
		s.PID, s.PTime, s.LastNode, s.LastTry, s.LastIteration = worker.PID(), strconv.FormatInt(worker.Started().Milliseconds()/10, 10), n.n.Name(), begin, begin
	})
	err := n.n.Phase(ctx, "replication:sync", syncTime)
	if err == nil {
		err = n.sync(v, j, begin)
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if err == nil && j.values["remove_job"] != "" {
		return n.dropJob(v, j)
	}
	n.changeState(j, func(s *jobState) {
		s.PID, s.PTime, s.Duration = 0, "", (n.elapsed() - started).Seconds()
		if err != nil {
			s.FailCount++
			s.Error = err.Error()
			return
		}
		s.LastSync, s.FailCount, s.Error = begin, 0, ""
	})
	return err
}

// sync copies the volumes of a guest to the target.
func (n *Node) sync(v *vfs.View, j job, begin int64) error {
	target := n.w.node(j.target())
	g, there := guest(v, j.guest)
	switch {
	case !there:
		return fmt.Errorf("no such guest '%d'", j.guest)
	case target == nil || !n.n.Online(j.target()) || !target.n.Machine().Up():
		if j.values["remove_job"] == "local" {
			return nil
		}
		return fmt.Errorf("command '/usr/bin/ssh -e none -o 'BatchMode=yes' -o 'HostKeyAlias=%s' root@%s -- pvesr prepare-local-job %s' failed: exit code 255", j.target(), j.target(), j.id)
	}
	if how := j.values["remove_job"]; how != "" {
		if how == "full" && target != n {
			target.dropReplicas(g.id, nil)
		}
		return nil
	}
	c := readConfig(v)
	disks, err := g.replicatable(c)
	if err != nil {
		return err
	}
	target.dropReplicas(g.id, disks) // also if no disk is left (pve-manager, prepare_local_job)
	for _, d := range disks {
		s, err := c.enabled(d.storage, j.target())
		if err != nil {
			return err
		}
		for _, node := range []*Node{n, target} {
			if !node.dataset(s.Values["pool"]) {
				return fmt.Errorf("command 'zfs list -o name -H %s' failed: exit code 1", s.Values["pool"])
			}
		}
		isSource := func(i item) bool { return i.volid == d.storage+":"+d.name }
		if !slices.ContainsFunc(n.blockVolumes(v, s, g.id), isSource) { // HA may have recovered only the config to this node
			return fmt.Errorf("zfs error: cannot open '%s/%s': dataset does not exist", s.Values["pool"], d.name)
		}
		snapshot := fmt.Sprintf("%s/%s@__replicate_%s_%d__", s.Values["pool"], d.name, j.id, begin)
		if n.w.CheckSend(g.node, d.storage+":"+d.name, "") != nil {
			return fmt.Errorf("command 'set -o pipefail && pvesm export %s:%s zfs - …' failed: exit code 1", d.storage, d.name)
		}
		sent := volume{
			storage: d.storage, name: d.name, vmid: g.id, size: d.size,
			sparse: s.Values["sparse"] == "1", snapshot: snapshot,
		}
		if !n.send(sent, target) {
			return fmt.Errorf("No common base snapshot on volume(s) %s:%s", d.storage, d.name)
		}
	}
	return nil
}

// send gives a volume its new snapshot on both nodes, unless the target has another volume of that name.
func (n *Node) send(v volume, target *Node) bool {
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	same := func(o *volume) bool { return o.storage == v.storage && o.name == v.name }
	if old, there := lists.Find(target.held, same); there && (old.snapshot == "" || old.diverged) {
		return false
	}
	if own, there := lists.Find(n.held, same); there {
		v.size, v.sparse = own.size, own.sparse
	}
	for _, node := range []*Node{n, target} {
		node.held = append(slices.DeleteFunc(node.held, same), new(v))
	}
	return true
}

// dropReplicas removes the copies of a guest's volumes, except some.
func (n *Node) dropReplicas(vmid int, except []disk) {
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	n.held = slices.DeleteFunc(n.held, func(o *volume) bool {
		wanted := slices.ContainsFunc(except, func(d disk) bool { return d.storage == o.storage && d.name == o.name })
		return o.vmid == vmid && o.snapshot != "" && !wanted
	})
}

// dropJob takes a job out of the config and the state.
func (n *Node) dropJob(v *vfs.View, j job) error {
	n.dropState(strconv.Itoa(j.guest), j.unique())
	jobs, _ := readJobs(v)
	return writeJobs(v, slices.DeleteFunc(jobs, func(o job) bool { return o.id == j.id }))
}
