package undo

// Obsolete is the event that ends several undos at once, because the work that they cover has succeeded. Without it, a
// kill between their own events would leave some of them pending, and a release would revert only a part of that work.
type Obsolete struct {
	Undos []Ref `json:"undos"`
}

// Ref identifies an undo within its run.
type Ref struct {
	Host string `json:"host"`
	ID   string `json:"id"`
}

// Kind implements event.Body.
func (Obsolete) Kind() string { return "undos_obsolete" }
