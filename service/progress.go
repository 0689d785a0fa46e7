package service

import (
	"errors"
	"fmt"

	"github.com/yekbar-go/yekbar/internal/parts/progress"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/worker"
)

// Unwrap is for yekbartest, which asks the result whether the service has work left.
func (s *Service[Tx]) Unwrap() any { return serviceProgress[Tx]{s} }

// serviceProgress implements progress.Service.
type serviceProgress[Tx any] struct{ s *Service[Tx] }

// Running implements progress.Service.
func (p serviceProgress[Tx]) Running() (*progress.Parts, error) {
	s := p.s
	switch result := s.result.Load(); {
	case result != nil && *result != nil:
		return nil, fmt.Errorf("the service's Run has failed: %w", *result)
	case result != nil:
		return nil, errors.New("the service's Run has ended")
	case !s.started.Load():
		return nil, nil
	}

	store, err := storage.Of(s.store)
	parts := &progress.Parts{Store: store, HasRelay: s.relay != nil}
	for _, w := range s.workers {
		parts.Workers = append(parts.Workers, progressOf(w))
	}
	return parts, err
}

func progressOf(w *worker.Worker) progress.Worker { return w.Unwrap().(progress.Worker) }
