tea: 400
coffee: 450
cake: 600
