package supervisor

import "github.com/omnirelay/leadership/internal/system/runenv"

// on returns a copy of the job that runs its command on a simulated machine.
func (j Job) on(m runenv.Machine) *Job {
	j.boottime = m.Boottime
	j.start = func(c Command, s schedule) (*child, error) {
		command, reports := m.Start(c.Env, s.TermAt, s.KillAt), make(chan report, 2)
		k := &child{orders: make(chan order, 64), reports: reports, dead: make(chan struct{}), kill: command.Kill}
		go func() {
			for o := range k.orders {
				if o.Signal != 0 {
					command.Stop()
				} else {
					command.Extend(o.Schedule.TermAt, o.Schedule.KillAt)
				}
			}
		}()
		go func() {
			defer close(k.dead)
			defer close(reports)
			if code, exited := command.Wait(func() { reports <- report{Told: true} }); exited {
				reports <- report{Ended: true, Code: code}
			}
		}()
		return k, nil
	}
	return &j
}
