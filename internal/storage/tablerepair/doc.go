// Package tablerepair knows the columns of Yekbar's tables, and the SQL that repairs a table.
package tablerepair
