package checks

// ForRollback adds what a rollback tolerates: the problems that it may repair.
func (p Policy) ForRollback() Policy {
	return p.withRule(Excuse{Text: "the rollback may fix this problem"}, func(problem Problem) bool { return problem.Repairable })
}
