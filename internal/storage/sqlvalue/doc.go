// Package sqlvalue turns messages, errors and links into the values of Yekbar's columns, and back.
// These forms are stored, so they never change.
package sqlvalue
