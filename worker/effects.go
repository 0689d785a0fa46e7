package worker

import "github.com/yekbar-go/yekbar/internal/recovery"

func (w *Worker) performsEffects() bool { return w.caps.Subscription == recovery.Effects }
