package asfound

// Keeper carries the record of a cluster through one process of a run, which can then name its guests even without quorum.
type Keeper struct{ kept chan *Kept }

// Kept is what a Keeper holds.
type Kept struct {
	// Record is nil until the run has needed it. Stored is its text in the cluster.
	Record *Record
	Stored string
}

// NewKeeper returns a keeper without a record.
func NewKeeper() Keeper {
	k := Keeper{kept: make(chan *Kept, 1)}
	k.kept <- &Kept{}
	return k
}

// Use calls edit, and returns a copy of the record, which may be nil. No other call runs meanwhile.
func (k Keeper) Use(edit func(*Kept)) *Record {
	kept := <-k.kept
	defer func() { k.kept <- kept }()
	if edit(kept); kept.Record == nil {
		return nil
	}
	return kept.Record.Clone()
}

// Record returns a copy of the record; nil until the run has needed it.
func (k Keeper) Record() *Record { return k.Use(func(*Kept) {}) }
