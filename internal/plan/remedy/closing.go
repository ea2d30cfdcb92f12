package remedy

// Closing is a module.Record that tells the user what to do after the run. The engine reports it as a closing warning.
type Closing string

// Kind implements module.Record.
func (Closing) Kind() string { return "warning" }
