package main

import (
	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/service"
)

func addInventory(app *service.Service[pgx.Tx], source broker.Source) *yekbar.Consumer[pgx.Tx] {
	return app.Consume("inventory", source, yekbar.JSON(takeStock))
}
