-- name: TakeOne :execrows
UPDATE stocks SET units = units - 1 WHERE id = sqlc.arg(sku);

-- name: Units :one
SELECT units FROM stocks WHERE id = sqlc.arg(sku);

-- name: SetUnits :exec
UPDATE stocks SET units = sqlc.arg(units) WHERE id = sqlc.arg(sku);
