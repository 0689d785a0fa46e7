CREATE TABLE stock (
    tenant VARBINARY(8),
    sku    VARBINARY(64),
    units  INT NOT NULL,
    cents  INT NOT NULL,
    PRIMARY KEY (tenant, sku)
);

CREATE TABLE orders (
    tenant VARBINARY(8),
    id     VARBINARY(64),
    status VARCHAR(40) NOT NULL,
    PRIMARY KEY (tenant, id)
);
